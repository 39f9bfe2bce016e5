package remount

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"strake/files/fusemount"
	"strake/internal/errs"
	"strake/internal/task"
	"strake/node/executable"
)

const (
	// A standby notices that the mount's process has died when the lifeline closes: a pipe whose write end
	// only that process holds. But a killed process keeps its descriptors open while one of its threads is
	// blocked in a request to its own FUSE mount, so the pipe may never close. A standby therefore also
	// polls the process's state, and takes over once exitingPolls polls in a row show it exiting. During an
	// exec, a process appears to be exiting only briefly.
	pollInterval = 250 * time.Millisecond
	exitingPolls = 4
	// A mount ends for good at its maxCrashes-th crash within crashWindow.
	maxCrashes  = 5
	crashWindow = time.Minute
	crashesKey  = "crashes"
)

// standbyDelay is how long a mount waits before it replaces a standby that has ended. The backoff keeps a
// standby that cannot start from filling the log.
var standbyDelay = task.Backoff{First: time.Second, Max: time.Minute}

// child is a standby, as its mount sees it.
type child struct {
	process  *os.Process
	lifeline *os.File
	ended    chan struct{}
}

// replaceStandby starts a standby, and returns a channel that is closed when the standby has ended.
func (p *Process) replaceStandby() <-chan struct{} {
	p.replacing.Lock()
	defer p.replacing.Unlock()
	p.stopStandby()
	c, err := p.startStandby()
	if err != nil {
		p.options.Logger.Warn("the mount has no standby, so it would not outlive a crash", "err", err)
		ended := make(chan struct{})
		close(ended)
		return ended
	}
	p.standby = c
	return c.ended
}

func (p *Process) startStandby() (*child, error) {
	theirs, ours, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer theirs.Close()
	cmd := &exec.Cmd{Args: os.Args, Dir: p.workDir(), ExtraFiles: append([]*os.File{theirs}, p.Connection.Files()...)}
	if log, err := os.OpenFile(p.options.Log(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600); err == nil {
		defer log.Close()
		cmd.Stdout, cmd.Stderr = log, log
	}
	const firstExtraFile = 3
	o := p.paramsFor(standby)
	o.Peer, o.Lifeline = os.Getpid(), firstExtraFile
	for i := range p.Connection.Files() {
		o.Connection = append(o.Connection, o.Lifeline+1+i)
	}
	cmd.Env = append(p.environment(o), p.options.StandbyEnv...)
	err = fusemount.AsOriginalUser(func() error {
		cmd.Path = p.installedProgram() // Which paths are protected depends on the user.
		return cmd.Start()
	})
	if err != nil {
		return nil, errors.Join(err, ours.Close())
	}
	c := &child{process: cmd.Process, lifeline: ours, ended: make(chan struct{})}
	go func() {
		defer close(c.ended)
		_ = cmd.Wait() // However it has ended, it is replaced.
	}()
	return c, nil
}

// installedProgram is executable.Own for a program whose path may now be hidden by the mount.
func (p *Process) installedProgram() string {
	if path, err := os.Executable(); err != nil || p.isOnMount(path) {
		return executable.Running
	}
	return executable.Own()
}

// keepStandby replaces each standby that ends, and stops the last one when ctx ends.
func (p *Process) keepStandby(ctx context.Context, ended <-chan struct{}) {
	for try := 1; task.Real.Wait(ctx, ended) == nil && task.Real.Sleep(ctx, standbyDelay.Delay(try)) == nil; try++ {
		ended = p.replaceStandby()
	}
	p.replacing.Lock()
	defer p.replacing.Unlock()
	p.stopStandby()
}

// stopStandby ends the standby before it can see its lifeline pipe close. The caller holds replacing.
func (p *Process) stopStandby() {
	if p.standby == nil {
		return
	}
	_ = fusemount.AsOriginalUser(p.standby.process.Kill) // It may have ended already.
	<-p.standby.ended
	_ = p.standby.lifeline.Close() // Nothing was written.
	p.standby = nil
}

// stopFormerStandby is stopStandby for the child that the process had before its exec.
func (p *Process) stopFormerStandby() {
	if p.params.Peer == 0 {
		return
	}
	if former, err := os.FindProcess(p.params.Peer); err == nil {
		_ = fusemount.AsOriginalUser(former.Kill) // It may have ended already.
		_, _ = former.Wait()
	}
	_ = syscall.Close(p.params.Lifeline) // Nothing was written.
}

// standBy waits for the mount's process to crash, and inherits its connection.
func (p *Process) standBy(ctx context.Context) (err error) {
	_ = os.Chdir("/") // The working directory must not keep a file system busy.
	awaitEnd(ctx, p.params.Peer, os.NewFile(uintptr(p.params.Lifeline), "lifeline"))
	if ctx.Err() != nil {
		return ErrDone
	}
	p.Connection, err = fusemount.Inherit(p.params.Connection)
	if err != nil {
		return err
	}
	if err := p.countCrash(); err != nil {
		return err
	}
	p.options.Logger.Warn("the mount's process has ended, and its standby takes over", "dir", p.Connection.Dir(), "ended", p.params.Peer, "pid", os.Getpid())
	return os.Chdir(p.workDir())
}

// awaitEnd returns when a process can no longer run, or ctx has ended.
func awaitEnd(ctx context.Context, pid int, lifeline *os.File) {
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		defer lifeline.Close()
		_, _ = lifeline.Read(make([]byte, 1)) // Nothing is ever written.
	}()
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for exiting := 0; exiting < exitingPolls; {
		select {
		case <-gone:
			return
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		exiting++
		// Wait until no thread is runnable. A starved thread could still complete a FUSE notification, and
		// restore a file's old size in the kernel after the standby has reported a truncation.
		if !fusemount.Ending(uint32(pid)) || fusemount.HasRunnableThread(uint32(pid)) {
			exiting = 0
		}
	}
}

// countCrash fails if the mount keeps crashing. Programs that use the mount then get an error instead of
// waiting.
func (p *Process) countCrash() error {
	var crashes []time.Time
	if _, err := p.Connection.Ledger.GetJSON(crashesKey, &crashes); err != nil {
		return err
	}
	crashes = slices.DeleteFunc(crashes, func(at time.Time) bool { return time.Since(at) > crashWindow })
	crashes = append(crashes, time.Now())
	if len(crashes) >= maxCrashes {
		return errs.New(errs.Unavailable, "take over "+p.Connection.Dir(), "its process has ended %d times within a minute", len(crashes)).
			WithHint("the log shows why; unmount it, and mount it again")
	}
	return p.Connection.Ledger.PutJSON(crashesKey, crashes)
}
