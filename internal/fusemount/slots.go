package fusemount

import (
	"encoding/binary"
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

const (
	// slotCount bounds the requests in progress, which include those of all programs that wait for a lock.
	slotCount = 16384
	// slotBytes holds any request but a write or an extended attribute of some size. Of those it holds the start.
	slotBytes = 1024
	// slotPrefix is the part of a slot before its request. Its first byte counts the processes that have taken the request over.
	slotPrefix = 8
	// initSlot keeps the kernel's first request, which has its settings.
	initSlot = 0
)

// slots is the shared memory into which the kernel puts the requests. They are there from the moment at which the kernel
// hands them out, so a process that takes over finds all that are still unanswered.
type slots struct {
	file   *os.File
	memory []byte
}

// slot holds one request, or none if that has the length 0.
type slot []byte

// sharedFile returns a file that exists only in memory.
func sharedFile(name string) (*os.File, error) {
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("memfd_create", err)
	}
	return os.NewFile(uintptr(fd), name), nil
}

func newSlots() (*slots, error) {
	file, err := sharedFile("strake-requests")
	if err != nil {
		return nil, err
	}
	if err := file.Truncate(slotCount * slotBytes); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return mapSlots(file)
}

// mapSlots takes over the file, even if it fails.
func mapSlots(file *os.File) (*slots, error) {
	memory, err := unix.Mmap(int(file.Fd()), 0, slotCount*slotBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, errors.Join(os.NewSyscallError("mmap", err), file.Close())
	}
	return &slots{file, memory}, nil
}

func (s *slots) at(index int) slot { return s.memory[index*slotBytes:][:slotBytes:slotBytes] }

func (s *slots) close() error { return errors.Join(unix.Munmap(s.memory), s.file.Close()) }

// room returns the part that the kernel fills.
func (s slot) room() []byte { return s[slotPrefix:] }

// length returns that of the whole request, with which its header begins.
func (s slot) length() int { return int(binary.NativeEndian.Uint32(s.room())) }

// request returns as much of the request as the slot holds.
func (s slot) request() []byte { return s.room()[:min(s.length(), len(s.room()))] }

// countTakeover records that one more process tries to answer the request, and returns how many have.
func (s slot) countTakeover() int {
	s[0]++
	return int(s[0])
}

func (s slot) resetTakeovers() { s[0] = 0 }

func (s slot) empty() {
	binary.NativeEndian.PutUint32(s.room(), 0)
	s.resetTakeovers()
}
