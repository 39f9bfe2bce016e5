package ublk

import (
	"unsafe"

	"golang.org/x/sys/unix"

	"strake/internal/vfs/uring"
)

// Constants of <linux/io_uring.h>.
const (
	ringOpPoll    = 6
	ringOpCommand = 46
)

// submission is a 128-byte submission queue entry.
type submission struct {
	opcode   uint8
	_        [3]byte
	fd       int32
	command  uint32
	_        [4]uint32
	events   uint32 // the event mask of a poll
	userData uint64
	_        uint64
	argument [10]uint64
}

func newRing(entries int) (*uring.Ring[submission], error) {
	return uring.New[submission](entries, uring.SetupCoopTaskrun|uring.SetupSQE128)
}

// command returns the submission of a driver command with its argument.
func command[T controlCommand | queueCommand](fd int, op uint32, argument T) submission {
	s := submission{opcode: ringOpCommand, fd: int32(fd), command: op}
	*(*T)(unsafe.Pointer(&s.argument)) = argument
	return s
}

func unmap(b []byte) {
	if b != nil {
		_ = unix.Munmap(b) // fails only for memory that is not mapped
	}
}
