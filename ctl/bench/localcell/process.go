package localcell

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// stopTimeout bounds how long a process may take to end after SIGTERM.
const stopTimeout = 20 * time.Second

// Process is one process of a cluster: a server that can be started again, or a
// command that runs once. Its methods are safe for concurrent use.
type Process struct {
	Name    string // meta-1, chunkd-3, or the name that a test gave it
	Addr    string // the address of a metadata server, or a chunk server's data address
	Control string // a chunk server's control address

	cluster *Cluster
	binary  string
	args    []string
	env     []string // added to this process's environment
	log     string   // path
	stdin   *os.File
	stdout  io.Writer

	mu       sync.Mutex
	cmd      *exec.Cmd     // guarded by mu; nil when it never ran
	ended    chan struct{} // guarded by mu; closed when cmd has ended
	err      error         // written before ended is closed: how it ended
	expected bool          // guarded by mu: the process is expected to exit
	logged   int64         // guarded by mu: the log's length, in bytes, when the present run began
	more     []string      // guarded by mu: extra arguments for the present run only
}

// start runs the process.
func (p *Process) start() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd != nil && !closed(p.ended) {
		return fmt.Errorf("%s runs already", p.Name)
	}
	log, err := os.OpenFile(p.log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	info, err := log.Stat()
	if err != nil {
		return err
	}
	cmd := exec.Command(p.binary, append(slices.Clip(p.args), p.more...)...)
	cmd.Stdout, cmd.Stderr = log, log
	if p.stdin != nil {
		cmd.Stdin = p.stdin
	}
	if p.stdout != nil {
		cmd.Stdout = p.stdout
	}
	cmd.Env = append(append(os.Environ(), "GORACE=halt_on_error=1 exitcode=66"), p.env...)
	if err := p.cluster.spawner.Start(cmd, true); err != nil {
		return fmt.Errorf("start %s: %w", p.Name, err)
	}
	ended := make(chan struct{})
	p.cmd, p.ended, p.expected, p.logged = cmd, ended, false, info.Size()
	go func() {
		p.err = cmd.Wait()
		close(ended)
	}()
	return nil
}

// Restart starts a server that has exited. The extra arguments apply to this run only.
func (p *Process) Restart(more ...string) error {
	p.mu.Lock()
	p.more = more
	p.mu.Unlock()
	return p.start()
}

// MayExit allows the process to end by itself, until it is restarted.
func (p *Process) MayExit() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expected = true
}

// Kill sends SIGKILL and waits for the process to exit. It does nothing if the process has already exited as expected.
func (p *Process) Kill() error {
	p.mu.Lock()
	expected := p.expected
	p.mu.Unlock()
	if err := p.signal(syscall.SIGKILL); err != nil && !expected {
		return err
	}
	<-p.Ended()
	return nil
}

// Stop sends SIGTERM and waits for the process to exit. It returns an error unless the process exits in time
// with code 0. As an exception, the signal may kill a process that has just started and has not yet installed
// its signal handler or logged anything.
func (p *Process) Stop() error {
	if err := p.signal(syscall.SIGTERM); err != nil {
		return err
	}
	err := p.waitFor(stopTimeout)
	if p.killedBeforeLogging() {
		return nil
	}
	return err
}

// killedBeforeLogging reports whether SIGTERM killed the process before it logged anything.
func (p *Process) killedBeforeLogging() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	how, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus)
	info, err := os.Stat(p.log)
	return ok && how.Signaled() && how.Signal() == syscall.SIGTERM && err == nil && info.Size() == p.logged
}

// Interrupt sends SIGINT, as Ctrl-C does, and waits for the process to exit. A non-zero exit code is not an error.
func (p *Process) Interrupt(within time.Duration) (code int, err error) {
	if err := p.signal(syscall.SIGINT); err != nil {
		return 0, err
	}
	select {
	case <-p.Ended():
		return p.cmd.ProcessState.ExitCode(), nil
	case <-time.After(within):
		return 0, fmt.Errorf("%s did not end within %v", p.Name, within)
	}
}

// Wait waits for the process to exit by itself, and returns an error if it fails or does not exit in time.
func (p *Process) Wait(within time.Duration) error {
	p.mu.Lock()
	p.expected = true
	p.mu.Unlock()
	return p.waitFor(within)
}

func (p *Process) waitFor(within time.Duration) error {
	select {
	case <-p.Ended():
		if p.err != nil {
			return fmt.Errorf("%s: %w\n%s", p.Name, p.err, p.Tail(20))
		}
		return nil
	case <-time.After(within):
		_ = p.signal(syscall.SIGQUIT) // dumps its goroutines to the log
		<-p.Ended()
		return fmt.Errorf("%s did not end within %v\n%s", p.Name, within, p.Tail(200))
	}
}

// Pause sends SIGSTOP and waits until all the process's threads have stopped, which can
// take a while on a busy machine. Resume continues the process.
func (p *Process) Pause() error {
	if err := p.signal(syscall.SIGSTOP); err != nil {
		return err
	}
	p.mu.Lock()
	pid := p.cmd.Process.Pid
	p.mu.Unlock()
	for {
		err := unix.Waitid(unix.P_PID, pid, nil, unix.WSTOPPED|unix.WNOWAIT, nil)
		switch err {
		case unix.EINTR:
		case unix.ECHILD: // it ended instead
			return nil
		default:
			return err
		}
	}
}

// Resume continues a paused process.
func (p *Process) Resume() error { return p.signal(syscall.SIGCONT) }

// Pid returns the process id, or 0 if the process never ran.
func (p *Process) Pid() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd == nil || p.cmd.Process == nil {
		return 0
	}
	return p.cmd.Process.Pid
}

// Running reports whether the process runs, paused ones included.
func (p *Process) Running() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cmd != nil && !closed(p.ended)
}

// Ended is closed when the process has ended.
func (p *Process) Ended() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.ended
}

func (p *Process) signal(s syscall.Signal) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd == nil || closed(p.ended) {
		return fmt.Errorf("%s does not run", p.Name)
	}
	if s == syscall.SIGKILL || s == syscall.SIGTERM || s == syscall.SIGINT || s == syscall.SIGQUIT {
		p.expected = true
	}
	return p.cmd.Process.Signal(s)
}

// end stops the process for good, whatever state it is in.
func (p *Process) end(s syscall.Signal) {
	if p.Running() {
		_ = p.Resume()
		_ = p.signal(s)
	}
}

// failure describes how the process has failed, or returns "" if it has not.
func (p *Process) failure() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	b, _ := os.ReadFile(p.log)
	switch {
	case bytes.Contains(b, []byte(raceBegins)):
		return p.Name + " has a data race:\n" + firstRace(string(b))
	case bytes.Contains(b, []byte("\npanic: ")) || bytes.HasPrefix(b, []byte("panic: ")) || bytes.Contains(b, []byte("\nfatal error: ")):
		return p.Name + " panicked"
	case p.cmd != nil && closed(p.ended) && !p.expected:
		return fmt.Sprintf("%s ended by itself: %v", p.Name, p.err)
	}
	return ""
}

// The race detector prints its report between these two lines.
const (
	raceBegins = "WARNING: DATA RACE"
	raceEnds   = "=================="
)

// firstRace returns the first report of the race detector in a log. The log's tail would not do, because
// a report is long, and begins with the two conflicting accesses.
func firstRace(log string) string {
	_, rest, _ := strings.Cut(log, raceBegins)
	report, _, _ := strings.Cut(rest, raceEnds)
	return raceBegins + report
}

// Log is the path of the process's log.
func (p *Process) Log() string { return p.log }

// Tail returns the last lines of its log.
func (p *Process) Tail(lines int) string {
	b, _ := os.ReadFile(p.log)
	all := strings.Split(strings.TrimRight(string(b), "\n"), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

func closed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
