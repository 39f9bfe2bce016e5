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
	// slotBytes holds any request except a large write or a large extended attribute, of which it holds
	// only the start.
	slotBytes = 1024
	// slotPrefix is the part of a slot before its request. Its first byte counts the processes that
	// have taken the request over. The 16 bits at inputAt hold the number of its input plus one.
	slotPrefix, inputAt = 8, 2
	// An input is an overflow buffer, which takes the part of a request that does not fit into its slot.
	// The kernel requires room for the largest write with its header. The inputs follow the slots, and take
	// memory only while they are in use (trim.go).
	inputCount, inputBytes = 256, MaxRequest + 1<<minBufferBits
	sharedBytes            = slotCount*slotBytes + inputCount*inputBytes
	// initSlot keeps the kernel's first request, which has its settings.
	initSlot = 0
)

// slots is the shared memory into which the kernel puts the requests. They are there from the moment at which the kernel
// hands them out, so a process that takes over finds all that are still unanswered.
type slots struct {
	file   *os.File
	memory []byte
}

// slot holds one request, or none if the request's length is 0.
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
	if err := file.Truncate(sharedBytes); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return mapSlots(file)
}

// mapSlots takes over the file, even if it fails.
func mapSlots(file *os.File) (*slots, error) {
	memory, err := unix.Mmap(int(file.Fd()), 0, sharedBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, errors.Join(os.NewSyscallError("mmap", err), file.Close())
	}
	return &slots{file, memory}, nil
}

func (s *slots) at(index int) slot { return s.memory[index*slotBytes:][:slotBytes:slotBytes] }

func inputOffset(index int) int { return slotCount*slotBytes + index*inputBytes }

func (s *slots) inputAt(index int) []byte {
	return s.memory[inputOffset(index):][:inputBytes:inputBytes]
}

// whole returns all of a slot's request, or nil if its input is not known.
func (s *slots) whole(from slot) []byte {
	if !from.overflows() {
		return from.request()
	}
	index, ok := from.input()
	if !ok {
		return nil
	}
	input := s.inputAt(index)
	copy(input, from.room())
	return input[:from.length()]
}

func (s *slots) close() error { return errors.Join(unix.Munmap(s.memory), s.file.Close()) }

// room returns the part that the kernel fills.
func (s slot) room() []byte { return s[slotPrefix:] }

// length returns the length of the whole request, which is the first field of its header.
func (s slot) length() int { return int(binary.NativeEndian.Uint32(s.room())) }

// request returns as much of the request as the slot holds.
func (s slot) request() []byte { return s.room()[:min(s.length(), len(s.room()))] }

// overflows reports whether a part of the request is in an input.
func (s slot) overflows() bool { return s.length() > len(s.room()) }

// input returns the input that was offered to the kernel together with the slot.
func (s slot) input() (index int, ok bool) {
	index = int(binary.NativeEndian.Uint16(s[inputAt:])) - 1
	return index, index >= 0
}

func (s slot) setInput(index int) { binary.NativeEndian.PutUint16(s[inputAt:], uint16(index+1)) }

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
