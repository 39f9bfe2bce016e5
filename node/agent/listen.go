package agent

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/proto/agent/agentclient"
)

const (
	lockTries    = 400
	lockInterval = 5 * time.Millisecond
)

// listener is the agent's socket. Its close removes the path unless another agent has
// replaced it.
type listener struct {
	*net.UnixListener
	close func()
}

// CheckSocketPath refuses a path that cannot be Config.Socket. Error: ErrInvalidArgument.
func CheckSocketPath(path string) error {
	if path == "" || path[0] == '@' || len(path) > agentclient.MaxSocketPath {
		return errs.New(errs.InvalidArgument, "listen on "+path, "a socket needs a file path of 1 to %d bytes", agentclient.MaxSocketPath).WithHint("choose another --socket")
	}
	return nil
}

// listen creates the socket. It replaces a stale socket that a crashed agent left behind. If replace is
// set, it also replaces the socket of a running agent.
func listen(path string, replace bool) (*listener, error) {
	op := "listen on " + path
	if err := CheckSocketPath(path); err != nil {
		return nil, err
	}
	unlock, err := lockDirectoryOf(path)
	if err != nil {
		return nil, errs.New(errs.Unavailable, op, "%v", err).WithHint("choose a --socket in a directory that you can write to")
	}
	defer unlock()
	if err := clearPath(op, path, replace); err != nil {
		return nil, err
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return nil, errs.New(errs.Unavailable, op, "%v", err).WithHint("choose a --socket in a directory that you can write to")
	}
	l.SetUnlinkOnClose(false)
	own, err := os.Lstat(path)
	if err == nil {
		err = os.Chmod(path, 0o666) // access is checked by peer credentials, so that a refused user gets a reason
	}
	if err != nil {
		return nil, errs.As(errors.Join(err, l.Close()), errs.Unavailable, "%s", op)
	}
	return &listener{l, sync.OnceFunc(func() {
		removeIfSame(path, own)
		_ = l.Close()
	})}, nil
}

// lockDirectoryOf serializes agents that create the socket at path.
func lockDirectoryOf(path string) (unlock func(), err error) {
	if err := identity.MkdirPublic(filepath.Dir(path)); err != nil {
		return nil, err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	// Anyone who can read the directory can hold this lock, so the wait is bounded.
	for try := 0; try < lockTries && unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB) == unix.EWOULDBLOCK; try++ {
		time.Sleep(lockInterval)
	}
	return func() { _ = dir.Close() }, nil
}

func clearPath(op, path string, replace bool) error {
	info, err := os.Lstat(path)
	if err != nil {
		return nil // nothing is there, or listening reports the reason
	}
	if info.Mode().Type() != fs.ModeSocket {
		return errs.New(errs.AlreadyExists, op, "the path exists and is not a socket").WithHint("choose another --socket")
	}
	if !replace && Listening(path) {
		return errs.New(errs.Busy, op, "another agent is listening there").WithHint("stop it, or choose another --socket")
	}
	return errs.As(os.Remove(path), errs.Unavailable, "%s", op)
}

func removeIfSame(path string, own fs.FileInfo) {
	if now, err := os.Lstat(path); err != nil || !os.SameFile(now, own) {
		return
	}
	_ = os.Remove(path) // the next agent removes it otherwise
}

// Listening reports whether a process accepts connections on the socket at path.
func Listening(path string) bool {
	conn, err := net.Dial("unix", path)
	if err == nil {
		_ = conn.Close()
	}
	return err == nil || errors.Is(err, unix.EAGAIN)
}
