package advisory

import (
	"sync"
	"time"

	"strake/files"
	"strake/files/locks"
	"strake/files/node/connection"
	"strake/files/node/tasks"
	"strake/internal/task"
	"strake/proto/filespb"
)

// DelegationAge is how long a node keeps a delegation that it does not use. If a node dies while it holds a
// delegation, others wait for its session to end.
const DelegationAge = 5 * time.Second

// Config configures New. All fields are required, and the functions are called under mu.
type Config struct {
	Tasks *tasks.Group
	Conn  *connection.Conn
	Inode files.Inode
	// Stored gets the file's attributes when the name server has stored a new lock.
	Stored func(*filespb.Attr)
	// LostChanged is called when a lost lock may have been released.
	LostChanged func()
	// Changed is called when a lock was granted or released, before the name server learns of a release.
	Changed func()
}

// Locks has the advisory locks of the node's programs on one file. H identifies an open file.
type Locks[H comparable] struct {
	cfg Config
	// storing is held while a SetLocks is in flight.
	storing *task.Semaphore

	mu *sync.Mutex // guards all below
	Table[H]
	stored    locks.Set // the locks that the name server has stored
	delegated bool      // the node may grant locks by itself
	users     int       // the calls in progress
	usedAt    time.Time // when the last of them ended
}

// New returns the Locks of a file that has none.
func New[H comparable](cfg Config, mu *sync.Mutex) *Locks[H] {
	return &Locks[H]{cfg: cfg, storing: task.NewSemaphore(cfg.Tasks.RT, 1), mu: mu}
}

// Resume takes over the locks of an earlier process. Maintain then stores the held locks at the name
// server, in place of any delegation. The caller holds mu.
func (t *Locks[H]) Resume(held, lost locks.Set) {
	t.Held, t.Lost = held, lost
	if t.cfg.Conn.Session() != 0 {
		t.stored = unknownSet()
	}
	for i := range t.Held {
		t.Held[i].Closing = false
	}
}

// Use keeps the Locks from counting as unused until Done. The caller holds mu.
func (t *Locks[H]) Use() { t.users++ }

// Done undoes Use. The caller does not hold mu.
func (t *Locks[H]) Done() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.users--
	t.usedAt = t.cfg.Tasks.RT.Now()
}

// Lapse records that the session has ended. The caller holds mu.
func (t *Locks[H]) Lapse() {
	t.stored, t.delegated = nil, false
	if len(t.Held) > 0 { // The next session may get some of them.
		t.stored = unknownSet()
	}
}

// Reclaimed records which locks the next session has reclaimed, and returns those that are lost. The caller
// holds mu.
func (t *Locks[H]) Reclaimed(kept locks.Set) (lost locks.Set) {
	if len(kept) > 0 { // Otherwise a refusal may hide an earlier attempt that has succeeded.
		t.stored = kept
	}
	return t.Keep(kept)
}

// Maintain returns a delegation that is no longer used, and retries a store that has failed. It reports whether the
// Locks can be dropped. The caller holds mu.
func (t *Locks[H]) Maintain(now time.Time) (unused bool) {
	idle := now.Sub(t.usedAt) >= DelegationAge
	switch {
	case t.users > 0:
		return false
	case t.delegated && idle || !t.inSync():
		t.ReturnDelegationSoon()
		return false
	}
	return idle && len(t.Holdings) == 0
}
