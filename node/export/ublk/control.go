package ublk

import (
	"errors"
	"os"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

const controlPath = "/dev/ublk-control"

// control runs a command that has no buffer on device id.
func control(op, id uint32, data uint64) error {
	return runControl(op, controlCommand{device: id, queue: noQueue, data: data})
}

// exchange runs a command for which the kernel reads or fills *v.
func exchange[T deviceInfo | params | uint64](op, id uint32, v *T) error {
	var pin runtime.Pinner
	pin.Pin(v)
	defer pin.Unpin()
	return runControl(op, controlCommand{
		device: id, queue: noQueue, length: uint16(unsafe.Sizeof(*v)), addr: uint64(uintptr(unsafe.Pointer(v))),
	})
}

// runControl runs one command in a ring of its own. Commands are rare, and some block
// until another one has run.
func runControl(op uint32, c controlCommand) error {
	runtime.LockOSThread() // the kernel cancels a command when the thread that sent it exits
	defer runtime.UnlockOSThread()
	f, err := os.OpenFile(controlPath, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	r, err := newRing(1)
	if err != nil {
		return err
	}
	defer r.Close()
	r.Push(command(int(f.Fd()), op, c))
	if err := r.Enter(1); err != nil {
		return err
	}
	if done, _ := r.Pop(); done.Result < 0 {
		return unix.Errno(-done.Result)
	}
	return nil
}

// gone reports whether a command failed because the device, or the driver, does not exist.
func gone(err error) bool {
	return errors.Is(err, unix.ENODEV) || errors.Is(err, os.ErrNotExist)
}

// remove deletes a device that this process no longer has open. Its number stays in
// use until other users have closed it; kernels before 6.9 wait for that.
func remove(id uint32) error {
	err := control(cmdDeleteAsync, id, 0)
	if err != nil && !gone(err) {
		err = control(cmdDelete, id, 0)
	}
	if gone(err) {
		return nil
	}
	return err
}
