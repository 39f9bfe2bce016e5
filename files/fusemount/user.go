package fusemount

import (
	"errors"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// AsOriginalUser runs a step as the user who has started the mount. That is root if root has mounted for another user. Only the
// step's thread changes its user, so the mount's own work gains no rights meanwhile.
func AsOriginalUser(step func() error) error {
	actual, effective, original := unix.Getresuid()
	if effective == original {
		return step()
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := setThreadUsers(original, original, original); err != nil {
		return err
	}
	return errors.Join(step(), setThreadUsers(actual, effective, original))
}

func setThreadUsers(actual, effective, saved int) error {
	if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, uintptr(actual), uintptr(effective), uintptr(saved)); errno != 0 {
		return os.NewSyscallError("setresuid", errno)
	}
	return nil
}
