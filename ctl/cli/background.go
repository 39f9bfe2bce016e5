package cli

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/coreos/go-systemd/v22/daemon"
	"golang.org/x/sys/unix"

	"strake/internal/errs"
	"strake/node/executable"
)

// A background daemon is a child process that runs the same command line, with daemonVariable set. Its
// parent relays its output, so progress and errors look as they do in the foreground. Once it is ready, the
// daemon writes a byte to readyDescriptor and sends further output to its log.
const (
	daemonVariable  = "_STRAKE_BACKGROUND_DAEMON"
	readyDescriptor = 3
)

func InBackground() bool { return os.Getenv(daemonVariable) != "" }

// StartBackground returns when the daemon is ready, or with its exit code if it ends first.
func (a *App) StartBackground(ctx context.Context) error {
	return a.startDaemon(ctx, &syscall.SysProcAttr{Setsid: true})
}

// StartBackgroundInGroup is StartBackground for a daemon that stays in the caller's process group until
// it calls Detach.
func (a *App) StartBackgroundInGroup(ctx context.Context) error { return a.startDaemon(ctx, nil) }

// Detach gives a background daemon a session of its own.
func Detach() {
	if InBackground() {
		_, _ = unix.Setsid() // It fails only if the daemon has one already.
	}
}

func (a *App) startDaemon(ctx context.Context, attributes *syscall.SysProcAttr) error {
	program, err := executable.OpenOwn()
	if err != nil {
		return errs.Wrap(err, "start the daemon")
	}
	defer program.Close()
	markCloseOnExec()
	cmd := exec.Command(program.Path, os.Args[1:]...)
	cmd.Args[0] = program.Name
	cmd.Env, cmd.SysProcAttr = append(os.Environ(), daemonVariable+"=1"), attributes
	ready, theirs, err := os.Pipe()
	if err != nil {
		return errs.As(err, errs.Unavailable, "start the daemon")
	}
	defer ready.Close()
	cmd.ExtraFiles = []*os.File{theirs}
	stdout, outErr := cmd.StdoutPipe()
	stderr, errErr := cmd.StderrPipe()
	if err := errors.Join(outErr, errErr, cmd.Start(), theirs.Close()); err != nil {
		return errs.As(err, errs.Unavailable, "start the daemon")
	}
	defer context.AfterFunc(ctx, func() { cmd.Process.Signal(os.Interrupt) })()
	var relay sync.WaitGroup
	relay.Go(func() { io.Copy(a.Out, stdout) }) // Main reports a failed write
	relay.Go(func() { io.Copy(a.Err, stderr) })
	relay.Wait()
	if n, _ := ready.Read(make([]byte, 1)); n == 1 {
		return nil
	}
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() <= 0 {
		return errs.New(errs.Unavailable, "start the daemon", "it ended before it was ready: %v", err)
	}
	a.Exit = cmd.ProcessState.ExitCode()
	return nil
}

// markCloseOnExec keeps the daemon from inheriting the caller's descriptors, with which it would keep
// the caller's locks, pipes and mounts open. A descriptor that an argument names, as in --trace /dev/fd/63,
// is passed on.
func markCloseOnExec() {
	entries, _ := os.ReadDir("/proc/self/fd") // os.Executable has shown that /proc is there
	for _, e := range entries {
		named := slices.ContainsFunc(os.Args, func(arg string) bool { return strings.HasSuffix(arg, "/fd/"+e.Name()) })
		if fd, _ := strconv.Atoi(e.Name()); fd > unix.Stderr && !named {
			unix.CloseOnExec(fd)
		}
	}
}

// AnnounceReady notifies the parent process or systemd that the daemon's device or mount is ready.
func AnnounceReady(logPath string) error {
	if !InBackground() {
		_, err := daemon.SdNotify(false, daemon.SdNotifyReady)
		return err
	}
	ready := os.NewFile(readyDescriptor, "ready")
	defer ready.Close()
	_, readyErr := ready.Write([]byte{1})
	log, err := os.OpenFile(logPath, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return errors.Join(err, os.Stdout.Close(), os.Stderr.Close()) // the parent waits for EOF on both
	}
	defer log.Close()
	// The working directory must not keep a file system busy.
	return errors.Join(readyErr, os.Chdir("/"), unix.Dup2(int(log.Fd()), unix.Stdout), unix.Dup2(int(log.Fd()), unix.Stderr))
}
