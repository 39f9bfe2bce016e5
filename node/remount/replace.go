package remount

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"strake/files/fusemount"
	"strake/internal/errs"
	"strake/internal/task"
	"strake/node/executable"
)

// This file is the mount's side of a planned restart. The mount first runs the new program as a trial, in a
// child process that only opens what is mounted. It then executes the program in its own process, which
// doc.go and process.go call the successor.

const (
	// trialTimeout is how long the new program has to open what is mounted.
	trialTimeout = 30 * time.Second
	// suspendTimeout bounds the attempts to pause the mount, and the commit of its files.
	suspendTimeout = 30 * time.Second
	// requestTimeout is how long a command has to send its request.
	requestTimeout = 5 * time.Second
	// takeoverTimeout is how long a command waits for a process that is taking the mount over after a crash.
	takeoverTimeout = 5 * time.Second
	// listenInterval is how often the mount tries again to listen, while an earlier process still has its address.
	listenInterval = 250 * time.Millisecond
)

// listen returns nil if it fails.
func (p *Process) listen() *net.UnixListener {
	listener, _ := net.ListenUnix("unix", addressOf(p.params.Device))
	return listener
}

// serveRequests answers commands until ctx ends. listener may be nil.
func (p *Process) serveRequests(ctx context.Context, listener *net.UnixListener) {
	for listener == nil {
		if task.Real.Sleep(ctx, listenInterval) != nil {
			return
		}
		listener = p.listen()
	}
	context.AfterFunc(ctx, func() { listener.Close() })
	for ctx.Err() == nil {
		conn, err := listener.AcceptUnix()
		if err != nil {
			_ = task.Real.Sleep(ctx, listenInterval) // The loop checks ctx.
			continue
		}
		answer := reply{Result: Result{PID: os.Getpid(), Version: p.options.Version, Unchanged: true}}
		err = p.serveRequest(ctx, conn)
		if err != nil {
			p.options.Logger.Warn("the mount was not restarted", "dir", p.Connection.Dir(), "err", err)
			answer = refusalOf(err)
		}
		_ = errors.Join(json.NewEncoder(conn).Encode(answer), conn.Close()) // The command may have left.
	}
}

// serveRequest does not return if it restarts the mount. It returns nil if no restart is needed.
func (p *Process) serveRequest(ctx context.Context, conn *net.UnixConn) error {
	peer, err := peerOf(conn)
	if err != nil {
		return err
	}
	if _, _, original := unix.Getresuid(); peer.Uid != 0 && int(peer.Uid) != original {
		return errs.New(errs.PermissionDenied, "", "only root and the user who has mounted it may restart it")
	}
	var r Request
	if err := errors.Join(conn.SetReadDeadline(time.Now().Add(requestTimeout)), json.NewDecoder(conn).Decode(&r)); err != nil {
		return errs.As(err, errs.InvalidArgument, "read the request")
	}
	if err := checkProgram(r.Program, p.params.Device); err != nil {
		return err
	}
	program, err := openProgram(r.Program, peer, conn)
	if err != nil {
		return err
	}
	defer program.Close()
	if r.IfOutdated && program.IsRunning() {
		return nil
	}
	if !p.awaitServing(ctx, takeoverTimeout) {
		return errs.New(errs.Unavailable, "", "a new process has taken it over, and waits for the cell").
			WithHint("check `strake status`, and run the command again when the cell is back")
	}
	if err := p.try(ctx, program); err != nil {
		return err
	}
	if err := p.checkProgramRelease(ctx, program.Path, program.Name); err != nil {
		return err
	}
	return p.replace(ctx, program, conn)
}

// awaitServing reports whether the process serves the mount within the timeout.
func (p *Process) awaitServing(ctx context.Context, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_ = task.Real.Wait(ctx, p.serving) // Serves decides, because it may be true even after a timeout.
	return p.Serves()
}

// try makes sure that a program can serve the mount.
func (p *Process) try(ctx context.Context, program *executable.Program) error {
	ctx, cancel := context.WithTimeout(ctx, trialTimeout)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program.Path)
	cmd.Args, cmd.Env, cmd.Dir = os.Args, p.environment(p.paramsFor(trial)), p.workDir()
	cmd.Stderr = &stderr
	cmd.Cancel = func() error { return fusemount.AsOriginalUser(cmd.Process.Kill) }
	var err error
	needsMount := p.Connection.UsedByChildDuring(func() {
		err = fusemount.AsOriginalUser(cmd.Start)
		if err == nil {
			err = cmd.Wait()
		}
	})
	const unchanged = "the mount goes on as before"
	switch {
	case err == nil && needsMount:
		return errs.New(errs.Conflict, "", "%s uses files on the mount when it starts, and no process could serve those during the restart", program.Name).
			WithHint(unchanged + "; keep the program, its libraries, its configuration and its credentials on another file system")
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return errs.New(errs.Unavailable, "", "%s has not reached the cell within %v", program.Name, trialTimeout).WithHint(unchanged + "; check `strake status`")
	case stderr.Len() > 0:
		return errs.New(errs.Conflict, "", "%s cannot serve the mount: %s", program.Name, causeIn(stderr.Bytes())).WithHint(unchanged)
	}
	return errs.New(errs.Conflict, "", "%s cannot serve the mount: %v", program.Name, err).WithHint(unchanged)
}

// causeIn returns the error in what a command has printed, as text or as JSON.
func causeIn(stderr []byte) string {
	for line := range bytes.Lines(stderr) {
		var reported errs.JSON
		if json.Unmarshal(line, &reported) == nil && reported.Error.Message != "" {
			return reported.Error.Message
		}
	}
	return string(bytes.TrimPrefix(bytes.TrimSpace(stderr), []byte("strake: ")))
}

// replace suspends the mount, and executes a program in place of this one. It returns only on a failure
// that leaves the mount working as before.
func (p *Process) replace(ctx context.Context, program *executable.Program, requester *net.UnixConn) error {
	p.replacing.Lock()
	defer p.replacing.Unlock()
	o, copies, err := p.successorParams(requester)
	defer closeAll(copies)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, suspendTimeout)
	defer cancel()
	dir, env := p.workDir(), p.environment(o)
	if err := p.Connection.Suspend(ctx); err != nil {
		return err
	}

	p.options.Logger.Info("the mount restarts", "dir", p.Connection.Dir(), "program", program.Name)
	syscall.ForkLock.Lock() // No child may inherit the copies.
	for _, fd := range copies {
		_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETFD, 0) // It is open.
	}
	err = fusemount.AsOriginalUser(func() error {
		_ = os.Chdir(dir) // If this fails, only relative paths are affected.
		newErr := unix.Exec(program.Path, os.Args, env)
		return errors.Join(newErr, unix.Exec(executable.Running, os.Args, env))
	})
	panic(fmt.Errorf("the mount is suspended, and can execute no program: %w", err)) // Its standby takes over.
}

// successorParams returns the successor's parameters, with copies of the descriptors that the caller must
// close. The caller holds replacing.
func (p *Process) successorParams(requester *net.UnixConn) (o startupParams, copies []int, err error) {
	duplicate := func(file syscall.Conn) int {
		fd, dupErr := duplicateOf(file)
		if dupErr == nil {
			copies = append(copies, fd)
		}
		err = errors.Join(err, dupErr)
		return fd
	}
	o = p.paramsFor(successor)
	o.Requester = duplicate(requester)
	for _, file := range p.Connection.Files() {
		o.Connection = append(o.Connection, duplicate(file))
	}
	if p.standby != nil {
		o.Peer, o.Lifeline = p.standby.process.Pid, duplicate(p.standby.lifeline)
	}
	return o, copies, err
}

func duplicateOf(file syscall.Conn) (copied int, err error) {
	raw, err := file.SyscallConn()
	if err != nil {
		return 0, err
	}
	controlErr := raw.Control(func(fd uintptr) { copied, err = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, unix.Stderr+1) })
	return copied, errors.Join(controlErr, err)
}

func closeAll(descriptors []int) {
	for _, fd := range descriptors {
		_ = unix.Close(fd) // The originals stay open.
	}
}

// confirm reports to the requesting command that this process serves the mount, or that the cell has failed since the trial.
func (p *Process) confirm(ctx context.Context) {
	requester := os.NewFile(uintptr(p.params.Requester), "requester")
	defer requester.Close()
	answer := reply{Result: Result{PID: os.Getpid(), Version: p.options.Version}}
	if !p.awaitServing(ctx, trialTimeout) {
		if ctx.Err() != nil { // The command reports that the process has ended.
			return
		}
		answer = refusalOf(errs.New(errs.Unavailable, "", "the new program has taken it over, and waits for the cell").
			WithHint("check `strake status`; the mount goes on when the cell is back"))
	}
	_ = json.NewEncoder(requester).Encode(answer) // The command may have left.
}
