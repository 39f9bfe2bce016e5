package server

import (
	"io"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/meta/issuer"
	"strake/meta/state"
)

// Machine makes the state machine safe for concurrent use. It decodes commands, hands out views,
// and passes events on.
type Machine struct {
	// happened is called in order, after each command, with the leader's timestamp. The time is
	// zero after a snapshot was restored. It must not block.
	happened func(at time.Time, events []state.Event)

	mu sync.Mutex
	st *state.State // guarded by mu
}

// NewMachine returns an empty Machine. happened may be nil.
func NewMachine(happened func(time.Time, []state.Event)) *Machine {
	if happened == nil {
		happened = func(time.Time, []state.Event) {}
	}
	return &Machine{happened: happened, st: state.New()}
}

// Apply implements replica.Machine; the result is a state.Result.
func (m *Machine) Apply(index uint64, at time.Time, command []byte) (any, error) {
	cmd, err := state.Decode(command)
	if err != nil {
		return nil, errs.Wrap(err, "apply log entry %d", index)
	}
	m.mu.Lock()
	result := m.st.Apply(index, cmd)
	m.mu.Unlock()
	if len(result.Events) > 0 {
		m.happened(at, result.Events)
	}
	return result, nil
}

// Snapshot implements replica.Machine.
func (m *Machine) Snapshot() (io.WriterTo, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.st.Snapshot(), nil
}

// Restore implements replica.Machine.
func (m *Machine) Restore(r io.Reader) error {
	st, err := state.Restore(r)
	if err != nil {
		return errs.Wrap(err, "restore the snapshot")
	}
	m.mu.Lock()
	m.st = st
	m.mu.Unlock()
	if cell := m.View().Cell(); cell.ID != 0 {
		m.happened(time.Time{}, []state.Event{state.CellFormed{Cell: cell.ID, ShardLength: cell.ShardLength}})
	}
	return nil
}

// Resume prepares a restored state for use, with commands that are in no log. The first has the given index.
func (m *Machine) Resume(index uint64, now time.Time) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	var next state.Command = state.RestoreCell{AtUnixMs: uint64(now.UnixMilli())}
	for ; next != nil; next = issuer.ForgetTokens(m.st.View()) {
		if err := m.st.Apply(index, next).Err; err != nil {
			return err
		}
		index++
	}
	return nil
}

// View returns an immutable view of the current state.
func (m *Machine) View() *state.View {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.st.View()
}
