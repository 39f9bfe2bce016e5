package localcell

import (
	"os"
	"os/exec"
	"runtime"
	"syscall"
)

// Spawner starts processes that the kernel kills when this process dies. That signal is tied
// to the parent thread, so one locked thread starts them all.
type Spawner struct {
	requests chan spawnRequest
	done     chan struct{}
}

type spawnRequest struct {
	cmd *exec.Cmd
	err chan error
}

// NewSpawner reserves the thread.
func NewSpawner() *Spawner {
	s := &Spawner{requests: make(chan spawnRequest), done: make(chan struct{})}
	go func() {
		defer close(s.done)
		runtime.LockOSThread()
		defer runtime.UnlockOSThread() // keep the thread alive: its end would kill processes that other goroutines started on it
		var started []*os.Process
		for r := range s.requests {
			err := r.cmd.Start()
			if err == nil {
				started = append(started, r.cmd.Process)
			}
			r.err <- err
		}
		for _, p := range started {
			_ = p.Kill() // most have exited
		}
	}()
	return s
}

// Start starts cmd. In a process group of its own it does not get the terminal's Ctrl-C.
func (s *Spawner) Start(cmd *exec.Cmd, ownGroup bool) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: ownGroup}
	r := spawnRequest{cmd, make(chan error, 1)}
	s.requests <- r
	return <-r.err
}

// Close kills the processes that the Spawner started and that still run.
func (s *Spawner) Close() {
	close(s.requests)
	<-s.done
}
