package replica

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"strake/internal/errs"
	"strake/internal/iotimeout"
)

// store holds raft's log, term and vote.
type store interface {
	raft.LogStore
	raft.StableStore
}

// guard is the store that raft sees. It adds checksums to entries and values, verifies them, and makes the first
// failure permanent. Left alone, raft would step down and continue with a log whose last write is lost, and the
// kernel may report the next fsync as successful. After a failure, a hang or a corrupt entry, guard acknowledges no
// more writes and calls fatal once, on a new goroutine.
type guard struct {
	below        store
	limit        time.Duration // timeout for one write
	fatal        func(error)
	onFirstWrite func() error  // called after the first write; makes the marker durable
	running      atomic.Bool   // raft has started, so calls come from its goroutines
	broken       chan struct{} // closed on the first failure

	mu       sync.Mutex
	failed   error // guarded by mu: the first failure
	hadState bool  // guarded by mu: the directory holds, or held, raft state
	formed   bool  // guarded by mu: the log holds, or held, a command
}

var (
	_ raft.LogStore          = (*guard)(nil)
	_ raft.StableStore       = (*guard)(nil)
	_ raft.MonotonicLogStore = (*guard)(nil)
)

func newGuard(below store, limit time.Duration, fatal func(error), onFirstWrite func() error) *guard {
	return &guard{below: below, limit: limit, fatal: fatal, onFirstWrite: onFirstWrite, broken: make(chan struct{})}
}

// failure returns the latched error, or nil.
func (g *guard) failure() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.failed
}

// fail latches the first error and tells the process to exit.
func (g *guard) fail(err error) {
	g.mu.Lock()
	first := g.failed == nil
	if first {
		g.failed = err
		close(g.broken)
	}
	g.mu.Unlock()
	if first {
		go g.fatal(err)
	}
}

// write runs one write under the watchdog. A write that finishes after the watchdog has fired is not acknowledged.
func (g *guard) write(what string, do func() error) error {
	if err := g.failure(); err != nil {
		return err
	}
	watchdog := iotimeout.Watch(g.limit, func() {
		g.fail(errs.New(errs.Unavailable, what, "the disk did not answer within %v", g.limit).
			WithHint("check the disk of this server's directory, then start it again"))
	})
	err := do()
	watchdog.Stop()
	if err == nil {
		err = g.mark()
	}
	if err != nil {
		g.fail(errs.Wrap(err, "%s", what).(*errs.Error).
			WithHint("check the disk of this server's directory; if it is lost, remove this member from the cell, move the directory aside and add it again"))
	}
	return g.failure()
}

// mark makes the marker durable after the first write and before that write is acknowledged. The order matters. A
// crash in between leaves state without a marker, which the next start repairs. In the opposite order, a server that
// was never a member would look wiped.
func (g *guard) mark() error {
	g.mu.Lock()
	done := g.hadState
	g.hadState = true
	g.mu.Unlock()
	if done || g.onFirstWrite == nil {
		return nil
	}
	return g.onFirstWrite()
}

// recordIfCommand records that the log holds a command, if entry is one.
func (g *guard) recordIfCommand(entry *raft.Log) {
	if entry.Type != raft.LogCommand {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.formed = true
}

// history reports whether the directory ever held raft state, and whether that state included a command.
func (g *guard) history() (hadState, formed bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.hadState, g.formed
}
