package main

import (
	"context"
	"slices"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/e2e/mountmodel/linux"
	"strake/files/fusemount"
	"strake/files/fusemount/ledger"
	"strake/files/mount"
	"strake/files/node"
)

// pastExpiry is longer than a session lasts without heartbeats.
const pastExpiry = 25 * time.Second

// faultyMachine is a machine whose mount crashes, restarts and pauses. Each of its processes hands its
// state over to the next in a real ledger.Ledger, the key-value store that survives a mount's crash.
type faultyMachine struct {
	*world
	kernel        *linux.Kernel
	ledger        *ledger.Ledger
	takeovers     uint64
	current       *process
	reading       chan struct{} // is closed while the current process reads requests
	sessionLosses int           // counts the faults that end a session
}

func (w *world) bootFaulty() *faultyMachine {
	w.timeout = 0 // Programs wait indefinitely for a mount that is down.
	m := &faultyMachine{world: w, ledger: ledger.InMemory(), reading: make(chan struct{})}
	cfg := w.kernelConfig('T')
	cfg.Deliver = m.deliver
	m.kernel = linux.New(cfg)
	m.startProcess()
	m.awaitProcess()
	return m
}

func (m *faultyMachine) startProcess() {
	p, connection := newProcess(m.rt), fusemount.Simulated(m.ledger, m.takeovers, m.kernel.Released)
	m.current = p
	m.takeovers++
	p.Go(func() {
		cfg := m.nodeConfig()
		cfg.RT, cfg.Cell = p, processCell{m.cell, p}
		inheritance, err := mount.Inherit(connection, &cfg)
		must(err)
		p.fs = m.openNode(cfg)
		o := mount.Options{Options: fusemount.Options{Logger: cfg.Log, Connection: connection}, Inheritance: inheritance}
		host := mount.Host{RT: processStarts{p, m.world}, Requests: processRequests{requests{m.world}, p}, ProgramOf: programOf, Without: m.without}
		m.kernel.FS, err = mount.Simulate(p.fs, o, host, processKernel{m.kernel, p})
		must(err)
		m.nodes = append(m.nodes, p.fs)
		m.trace("process %d serves", m.takeovers)
		close(m.reading)
	})
}

func (m *faultyMachine) isReading() bool {
	select {
	case <-m.reading:
		return true
	default:
		return false
	}
}

func (m *faultyMachine) awaitProcess() {
	for !m.isReading() {
		must(m.rt.Wait(context.Background(), m.reading))
	}
}

func (m *faultyMachine) stopReading() {
	if m.isReading() {
		m.reading = make(chan struct{})
	}
}

// deliver implements linux.Config.Deliver. All requests of the model can be repeated.
func (m *faultyMachine) deliver(serve func() fuse.Status) fuse.Status {
	for {
		m.awaitProcess()
		p, status, served := m.current, unanswered, make(chan struct{})
		p.requests++
		p.Go(func() {
			status = serve()
			p.requests--
			close(served)
		})
		_ = m.rt.Wait(p.lifetime, served) // The status has the outcome.
		if status != unanswered {
			return status
		}
	}
}

// replaceProcess kills the process at its current point, and starts the next one after some time.
func (m *faultyMachine) replaceProcess(after time.Duration) {
	m.trace("process %d ends", m.takeovers)
	m.stopReading()
	m.current.stop()
	m.current.kill()
	m.kernel.ProcessEnded()
	m.nodes = slices.DeleteFunc(m.nodes, func(fs *node.FS) bool { return fs == m.current.fs })
	m.sleep(after)
	m.startProcess()
}

// crash sometimes also kills the process that is taking over.
func (m *faultyMachine) crash(downtime time.Duration) {
	m.replaceProcess(downtime)
	if m.chance(25) {
		m.sleep(m.upTo(2 * time.Millisecond))
		m.replaceProcess(0)
	}
}

// restart is aborted if the mount does not become idle, like a real restart.
func (m *faultyMachine) restart(downtime time.Duration) {
	p := m.current
	m.trace("process %d is to suspend", m.takeovers)
	m.stopReading()
	p.endWaits()
	for deadline := m.now + 3*time.Second; p.requests > 0 && m.now < deadline; {
		m.sleep(10 * time.Millisecond)
	}
	err := fusemount.ErrNotIdle
	if p.requests == 0 {
		err = m.kernel.FS.(fusemount.Suspender).Suspend(context.Background())
	}
	if err == nil {
		m.replaceProcess(downtime)
		return
	}
	p.allowWaits()
	close(m.reading)
}

func (m *faultyMachine) pause(downtime time.Duration) {
	m.trace("process %d pauses for %v", m.takeovers, downtime)
	m.current.stop()
	m.sleep(downtime)
	m.current.proceed()
}

// injectFaults causes some faults while the programs run. percentLong percent of them end the node's session.
func (m *faultyMachine) injectFaults(percentLong int) {
	m.rt.Go(func() {
		for range 4 {
			for due := m.calls + m.random.IntN(20); m.calls < due; {
				m.sleep(m.upTo(time.Millisecond + (m.now-m.returnedAt)/4))
			}
			downtime := m.upTo(pick(m.world, time.Millisecond, 2*time.Second))
			if m.chance(percentLong) {
				downtime = pastExpiry
				m.sessionLosses++
			}
			pick(m.world, m.crash, m.crash, m.restart, m.pause)(downtime)
			m.awaitProcess()
			m.sleep(time.Microsecond) // A process resumes the unanswered requests before it can be asked to suspend.
		}
	})
}
