package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"syscall"
	"time"

	"strake/e2e/mountmodel/linux"
	"strake/files/coherence"
	"strake/files/filestest"
	"strake/files/node"
	"strake/internal/errs"
	"strake/internal/task"
	"strake/internal/task/fiber"
	"strake/proto/filespb"
)

// stuckAfter is the time without any call returning after which a history counts as deadlocked.
const stuckAfter = time.Hour

// history names one run of the model.
type history struct {
	scene   scene
	seed    uint64
	without coherence.Rule
	log     io.Writer // gets each step; may be nil
}

// outcome is the result of a history.
type outcome struct {
	violation     string // the first violation, or ""
	calls, failed int
}

// world is the state of a history.
type world struct {
	history
	outcome
	clock
	rt *fiber.Runtime

	linux    linux.Version
	pageSize int
	delays   delays
	timeout  time.Duration // the timeout of the mounts' requests; 0 means none

	cell     *filestest.Cell
	outside  *node.FS   // a node without a kernel, which prepares and inspects the files
	nodes    []*node.FS // the nodes of the mounts that are serving
	cellDown bool
	// mayLose says that any program's changes may be lost, in which case the program must get EIO.
	mayLose bool
	// zeroedLate says that a kernel has called linux.Config.ZeroedLate.
	zeroedLate bool
	// oldServer makes new nodes work without shared locks, like a mount that began before its servers had them.
	oldServer bool
	// namesChange says that another node replaces the files that programs open.
	namesChange bool

	backgroundReaders backgroundReaders
	programs          []chan struct{} // each is closed when its program has ended
	returnedAt        time.Duration   // when the last call returned
}

func (h history) run() outcome {
	var pool fiber.Pool
	defer pool.Close()
	w := &world{history: h, clock: clock{random: rand.New(rand.NewPCG(h.seed, 0))}}
	w.rt = fiber.New(&w.clock, &pool)
	defer w.rt.Kill()
	w.linux, w.pageSize = pick(w, linux.Versions()...), pick(w, 4<<10, 64<<10)
	w.delays, w.timeout = w.drawDelays(), pick(w, 0, 0, 0, 5*time.Second)
	w.trace("Linux %s, pages of %d bytes, a timeout of %v, stalls of up to %v", w.linux.Name, w.pageSize, w.timeout, w.delays.longest)

	ended := false
	w.rt.Go(func() {
		w.cell = filestest.NewOn(w.rt, 1<<30, w.without)
		w.cell.SetFaults(filestest.Faults{Call: w.carry})
		w.outside = w.openNode(w.nodeConfig())
		h.scene.play(w)
		ended = true
	})
	for !ended && w.violation == "" {
		w.step()
		for _, fs := range w.nodes {
			if err := fs.CheckInvariants(); err != nil {
				w.violate("states", "%v", err)
			}
		}
		if w.now-w.returnedAt > stuckAfter {
			w.violate("progress", "no call has returned for %v", stuckAfter)
		}
	}
	return w.outcome
}

// carry is the network between the nodes and the name server.
func (w *world) carry(r *filespb.Request, deliver func() (*filespb.Reply, error)) (*filespb.Reply, error) {
	latency := func() { w.sleep(w.upTo(300 * time.Microsecond)) }
	latency()
	if w.cellDown {
		return nil, errs.New(errs.Unavailable, "", "the cell is down")
	}
	if open := r.GetOpenSession(); open != nil && w.oldServer {
		open.SharesLocks = false
	}
	reply, err := deliver()
	latency()
	return reply, err
}

func (w *world) trace(format string, args ...any) {
	if w.log != nil && w.violation == "" {
		fmt.Fprintf(w.log, "%11.6f %s\n", w.now.Seconds(), fmt.Sprintf(format, args...))
	}
}

func (w *world) violate(guarantee, format string, args ...any) {
	if w.violation == "" {
		w.violation = guarantee + ": " + fmt.Sprintf(format, args...)
	}
}

// ok takes the result of a program's system call, and reports whether the call succeeded.
func (w *world) ok(err error) bool {
	w.returnedAt, w.backgroundReaders.left = w.now, backgroundReadersPerCall
	w.count(err)
	return err == nil
}

// count checks that a call fails only with the error of a timeout, and only in a history whose
// stalls can cause one.
func (w *world) count(err error) {
	w.calls++
	if err == nil {
		return
	}
	w.failed++
	if w.mayLose && err == syscall.EIO {
		return
	}
	mayRestartTwice := w.namesChange || w.oldServer // With an old server, a new size also restarts an open.
	timedOut := err == syscall.EIO || err == syscall.ESTALE && mayRestartTwice || err == syscall.EBUSY
	if !timedOut || w.delays.longest < time.Second {
		w.violate("success", "a call has failed without a cause: %v", err)
	}
}

// start runs a program on a machine.
func (w *world) start(k *linux.Kernel, program func(linux.Thread)) {
	ended, thread := make(chan struct{}), k.Thread(len(w.programs))
	w.programs = append(w.programs, ended)
	w.rt.Go(func() {
		program(thread)
		close(ended)
	})
}

// repeat runs a program that takes a step several times.
func (w *world) repeat(k *linux.Kernel, times int, step func(linux.Thread)) {
	w.start(k, func(t linux.Thread) {
		for range times {
			w.delay(thinking)
			step(t)
		}
	})
}

// wait waits for all programs.
func (w *world) wait() {
	for _, ended := range w.programs {
		must(w.rt.Wait(context.Background(), ended))
	}
}

// mutex returns a lock that is external to the file system, like a job's own barrier.
func (w *world) mutex() (lock, unlock func()) {
	s := task.NewSemaphore(w.rt, 1)
	return func() { must(s.Acquire(context.Background())) }, s.Release
}

// must panics on an error. It is for the steps that injected delays do not affect.
func must(err error) {
	if err != nil {
		panic(err)
	}
}
