package remount

import (
	"errors"
	"fmt"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"strake/files/fusemount"
	"strake/internal/errs"
	"strake/node/executable"
)

// This file applies the rule of package executable to a restart, at both ends. A request has a path, which the mount resolves in
// its own mount namespace. The path can lead to another file there than it does for the command.

// openProgram returns the program that a command has asked the mount to run.
func openProgram(path string, command *unix.Ucred, conn *net.UnixConn) (program *executable.Program, err error) {
	err = fusemount.AsOriginalUser(func() (err error) {
		program, err = executable.Open(path, fmt.Sprintf("/proc/%d/exe", command.Pid))
		return err
	})
	if err != nil {
		return nil, err
	}
	if program.Path != path && hasHungUp(conn) { // Its process ID may now be another user's.
		program.Close()
		return nil, errs.New(errs.Canceled, "", "the command has ended")
	}
	return program, nil
}

// hasHungUp reports whether the other end of a socket is closed, or may be.
func hasHungUp(conn *net.UnixConn) bool {
	raw, err := conn.SyscallConn()
	if err != nil {
		return true
	}
	controlErr := raw.Control(func(fd uintptr) { _, err = unix.SendmsgN(int(fd), nil, nil, nil, unix.MSG_NOSIGNAL) })
	return errors.Join(controlErr, err) != nil
}

// pathFor returns the path under which a mount of root may run this process's program. A mount of release 0.4.0 runs any path
// that it gets before the trial can refuse that mount, so the command checks the path in the mount's namespace.
func pathFor(mount *unix.Ucred, path string) (string, error) {
	top := fmt.Sprintf("/proc/%d/root", mount.Pid)
	if _, err := os.Stat(top); err != nil || executable.Protected(top, path) { // Without that view, only the mount can check.
		return path, nil
	}
	self, _ := os.Readlink("/proc/self") // Without it, the comparison fails.
	link := "/proc/" + self + "/exe"
	if executable.SameFile(top+path, executable.Running) && executable.SameFile(top+link, executable.Running) {
		return link, nil
	}
	return "", executable.ErrReplaceable(path)
}
