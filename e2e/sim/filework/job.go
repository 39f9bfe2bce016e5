package filework

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"syscall"
	"time"

	"strake/files"
	"strake/files/node"
	"strake/internal/call"
	"strake/internal/errs"
)

const (
	// jobThread is the thread ID of a job's calls. No lock holder has this ID.
	jobThread = math.MaxUint32
	// maxOutput bounds a job's output, in bytes.
	maxOutput = 32 << 10
	// takeovers is how many of 1000 processes end their predecessor's session.
	takeovers = 700
)

// job prints lines to a file that no other node writes. Like a program on a mount with a standby, it
// keeps its descriptor when its node's process is killed.
type job struct {
	name string
	// ledger and descriptor are the state that the node has saved for its next process. descriptor is nil
	// until the file is open.
	ledger     node.Predecessor
	descriptor *node.Orphan

	output  []byte // the data of the writes that have returned
	synced  int    // how much of that is known to be committed
	request uint64 // the number of the last write
	pending []byte // the last write's line, until that write has returned
}

func (m *Model) jobOn(machine int) *job {
	for len(m.jobs) <= machine {
		ledger := node.Predecessor{SharedLocks: true, Logs: map[files.Inode][]byte{}}
		m.jobs = append(m.jobs, &job{name: fmt.Sprint("output", len(m.jobs)), ledger: ledger})
	}
	return m.jobs[machine]
}

// inherit makes a node continue from a job's ledger, and keep the ledger up to date.
func (p *program) inherit(j *job, cfg *node.Config) {
	cfg.Predecessor = &node.Predecessor{SharedLocks: true, Logs: maps.Clone(j.ledger.Logs)}
	if j.ledger.Session != 0 && p.Chance(takeovers) { // Otherwise the session expires, which must be tested too.
		cfg.Predecessor.Session = j.ledger.Session
		p.sessionEnds(j.ledger.Session)
	}
	cfg.RecordSession = func(session files.Session) { j.ledger.Session = session }
	cfg.SaveLog = func(inode files.Inode, log []byte, saved int) {
		j.ledger.Logs[inode] = append(j.ledger.Logs[inode][:saved], log[saved:]...)
		if len(log) == 0 {
			delete(j.ledger.Logs, inode)
		}
	}
}

// adopt returns the job's descriptor, or nil if it has none yet.
func (p *program) adopt(j *job) (h *node.Handle) {
	for j.descriptor != nil && h == nil {
		p.pause(200 * time.Millisecond)
		h, _ = p.fs.Adopt(background, *j.descriptor) // The cell may be down.
	}
	p.fs.FinishAdoption()
	if h != nil {
		j.descriptor.Exposure = h.Exposure()
		if j.descriptor.Exposure.Uncommitted {
			p.Rare("uncommitted lines kept through a crash")
		}
	}
	return h
}

// runJob runs until Resting is set.
func (p *program) runJob(j *job, h *node.Handle) {
	for h == nil {
		p.pause(time.Second)
		if p.Resting {
			return
		}
		h, _ = p.openOrCreate(j.name, true) // Errors are expected under faults.
	}
	a, _ := h.Attr()
	j.descriptor = &node.Orphan{Inode: a.Inode, Write: true, Exposure: h.Exposure()}
	for j.pending != nil || !p.Resting && len(j.output) < maxOutput {
		p.print(j, h)
		p.pause(2 * time.Second)
		switch n := p.Rand.IntN(100); {
		case n < 5:
			p.syncOutput(j, h)
		case n < 15:
			p.readOutput(j, h)
		}
	}
	p.syncOutput(j, h)
}

// print writes the next line, or repeats the request that the last process has left unanswered.
func (p *program) print(j *job, h *node.Handle) {
	if j.pending == nil {
		j.request++
		j.pending = fmt.Appendf(nil, "step %*d\n", p.Rand.IntN(200), j.request)
	} else {
		p.Rare("a write repeated after a crash")
	}
	n, err := h.Append(call.WithCaller(background, call.Caller{Thread: jobThread, Request: j.request}), j.pending)
	p.Note("line", uint64(j.descriptor.Inode), j.request, uint64(errs.KindOf(err)))
	switch refused := errs.KindOf(err) == errs.NoSpace && p.Scarce; {
	case refused && n == 0 && h.Err() == nil: // The later checks show that it has changed nothing.
		p.Rare("a line refused for lack of space")
	case err != nil:
		p.Fail("F-job: line %d of %s cannot be written: %v", j.request, j.name, err)
	}
	j.descriptor.Exposure = h.Exposure()
	if p.Chance(100) {
		p.maybeInjectFault()
	}
	p.pause(500 * time.Millisecond) // The process may be killed before its reply.
	j.output, j.pending = append(j.output, j.pending[:n]...), nil
}

func (p *program) syncOutput(j *job, h *node.Handle) {
	err := h.Sync(background)
	switch refused := errs.KindOf(err) == errs.NoSpace && p.Scarce; {
	case err == nil:
		j.synced = len(j.output)
	case !refused || h.Err() != nil:
		p.Fail("F-job: %s cannot be synced: %v", j.name, err)
	}
}

func (p *program) readOutput(j *job, h *node.Handle) {
	if content, err := readAll(h); err != nil || !bytes.Equal(content, j.output) {
		p.Fail("F-job: %s reads as %d bytes that are not the %d written: %v", j.name, len(content), len(j.output), err)
	}
}

// checkJobs checks the jobs' files in a healed cell, and removes them.
func (p *program) checkJobs() {
	for _, j := range p.jobs {
		h, err := p.openOrCreate(j.name, false)
		if err == syscall.ENOENT && j.descriptor == nil {
			continue
		}
		var content []byte
		if err == nil {
			content, err = readAll(h)
			_ = h.Close(background) // It was only read.
		}
		if err != nil || len(content) < j.synced || !bytes.HasPrefix(append(j.output, j.pending...), content) {
			p.Fail("F-job: %s ends as %d bytes, after %d were written and %d synced: %v", j.name, len(content), len(j.output), j.synced, err)
		}
		if err := p.fs.Remove(background, files.RootInode, j.name, false); err != nil {
			p.Fail("F-end: %s cannot be removed: %v", j.name, err)
		}
	}
}
