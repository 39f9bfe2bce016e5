package kio

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// event is a non-blocking eventfd.
type event int

func newEvent() (event, error) {
	fd, err := unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC)
	return event(fd), os.NewSyscallError("eventfd", err)
}

func (e event) raise() {
	one := uint64(1)
	unix.RawSyscall(unix.SYS_WRITE, uintptr(e), uintptr(unsafe.Pointer(&one)), 8)
}

// reset reports whether the event was raised.
func (e event) reset() bool {
	var count uint64
	_, _, errno := unix.RawSyscall(unix.SYS_READ, uintptr(e), uintptr(unsafe.Pointer(&count)), 8)
	return errno == 0
}
