package nvmet

import (
	"context"
	"io"
	"log/slog"
	"os/exec"
	"syscall"
	"time"

	"strake/internal/task"
)

const (
	heartbeatEvery = time.Second
	// stalledAfter is how many heartbeats a gateway may miss. They are counted, not timed,
	// so that a pause of the whole machine does not count.
	stalledAfter = 10
)

// Guard is the watchdog of a gateway, and runs in a separate process (N5 in doc.go). record is the path of
// the file that lists the gateway's configfs directories. Guard drops the gateway's connections when the
// heartbeats stall, and removes its exports when they end. Then it returns.
func Guard(record string, heartbeats io.Reader, log *slog.Logger) error {
	beats := make(chan struct{})
	go func() {
		defer close(beats)
		for buffer := make([]byte, 64); ; beats <- struct{}{} {
			if _, err := heartbeats.Read(buffer); err != nil {
				return
			}
		}
	}()
	for missed := 0; ; {
		select {
		case _, alive := <-beats:
			if !alive {
				return cleanUpAfter(record, log)
			}
			missed = 0
		case <-time.After(heartbeatEvery):
			missed++
			if missed == stalledAfter {
				inv, err := readRecord(record)
				if err == nil {
					err = inv.withdraw()
				}
				log.Warn("gateway is stalled; dropped its connections", "err", err)
			}
		}
	}
}

func cleanUpAfter(record string, log *slog.Logger) error {
	const op = "clean up after the gateway"
	if !exists(record) {
		return nil // it stopped cleanly
	}
	unlock, err := lockTarget()
	if err != nil {
		return failure(op, err)
	}
	defer unlock()
	nqns, err := undoUnlocked(record, 0)
	if len(nqns) > 0 {
		log.Warn("gateway died; removed its exports", "subsystems", nqns)
	}
	return failure(op, err)
}

// guard is a gateway's side of its guard process.
type guard struct {
	process    *exec.Cmd
	heartbeats io.WriteCloser
}

func startGuard(process *exec.Cmd) (g guard, err error) {
	g.process = process
	process.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // so that the terminal's signals do not reach it
	if g.heartbeats, err = process.StdinPipe(); err != nil {
		return g, err
	}
	return g, process.Start()
}

// supervise sends heartbeats until ctx ends, and replaces a guard that has died.
func (g guard) supervise(ctx context.Context, command func() *exec.Cmd, log *slog.Logger) {
	for task.Real.Sleep(ctx, heartbeatEvery) == nil {
		if _, err := g.heartbeats.Write([]byte{0}); err == nil {
			continue
		}
		log.Warn("guard process ended; starting another", "err", g.process.Wait())
		if next, err := startGuard(command()); err == nil {
			g = next
		}
	}
	g.heartbeats.Close()
	_ = g.process.Wait() // it prints its own errors
}
