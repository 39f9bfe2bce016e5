package replica

import (
	"io"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"strake/internal/errs"
)

// Machine is the state machine behind the log. Apply, Snapshot and Restore are called by one goroutine at a time.
// Another goroutine writes out the result of Snapshot while Apply continues.
type Machine interface {
	// Apply executes the command at a log index and returns the result for the proposer. at is the leader's clock
	// time when it appended the entry, and is for display only. An error means that this program can't apply the
	// command, because it is corrupt or from a newer version. The process then exits, since skipping the command
	// would make the state diverge. A rejected command is a result, not an error.
	Apply(index uint64, at time.Time, command []byte) (result any, err error)
	// Snapshot returns the current state. It must be fast.
	Snapshot() (io.WriterTo, error)
	// Restore replaces the state. An error of kind Version means that a newer program wrote the snapshot, and
	// terminates the process. Other errors make startup fail. After startup they are left to the leader to handle.
	Restore(r io.Reader) error
}

// fsm adapts a Machine to raft.FSM.
type fsm struct {
	machine     Machine
	fail        func(error)
	running     atomic.Bool   // startup has finished
	halted      atomic.Bool   // an entry could not be applied, so no later entry may be
	restored    atomic.Uint64 // number of snapshots restored since startup
	lastRestore atomic.Value  // restoreResult of the last Restore; raft does not pass the error on
}

type restoreResult struct{ err error }

// restoreError returns the error of the last Restore, or nil if it succeeded.
func (f *fsm) restoreError() error {
	r, _ := f.lastRestore.Load().(restoreResult)
	return r.err
}

var _ raft.FSM = (*fsm)(nil)

// Apply implements raft.FSM. After a failure raft's goroutine keeps running so that waiting callers get a response.
// They check for the failure before they use it.
func (f *fsm) Apply(entry *raft.Log) any {
	if f.halted.Load() {
		return nil
	}
	result, err := f.machine.Apply(entry.Index, entry.AppendedAt, entry.Data)
	if err != nil {
		f.halted.Store(true)
		f.fail(unreadable(err, errs.KindOf(err), "resume from the log"))
	}
	return result
}

// Snapshot implements raft.FSM.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if f.halted.Load() { // raft would assume that the snapshot covers every entry it passed to Apply
		return nil, errs.New(errs.Unavailable, "create a snapshot", "cannot apply a log entry; shutting down")
	}
	s, err := f.machine.Snapshot()
	if err != nil {
		return nil, err
	}
	return fsmSnapshot{s}, nil
}

// Restore implements raft.FSM.
func (f *fsm) Restore(body io.ReadCloser) error {
	defer body.Close()
	f.restored.Add(1)
	err := f.machine.Restore(body)
	f.lastRestore.Store(restoreResult{err})
	if f.running.Load() && errs.KindOf(err) == errs.Version {
		f.fail(unreadable(err, errs.Version, "install the leader's snapshot"))
	}
	return err
}

type fsmSnapshot struct{ state io.WriterTo }

// Persist implements raft.FSMSnapshot.
func (s fsmSnapshot) Persist(to raft.SnapshotSink) error {
	if _, err := s.state.WriteTo(to); err != nil {
		to.Cancel()
		return err
	}
	return to.Close()
}

// Release implements raft.FSMSnapshot.
func (s fsmSnapshot) Release() {}
