package state

import (
	"io"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state/internal/catalog"
	"strake/meta/state/internal/codec"
)

// State is the state machine. The caller must serialize calls to Apply, View and Snapshot. The results of
// View and Snapshot are immutable, and any goroutine may read them concurrently with Apply.
type State struct {
	t    *machine
	view *View // cached; Apply resets it to nil
}

// machine applies commands to the tables.
type machine struct{ *catalog.Tables }

// New returns the empty state, before FormCell.
func New() *State { return &State{t: &machine{catalog.New()}} }

// Apply applies the command at a log index. A refused command changes nothing but the applied index. The same
// commands at the same indexes produce the same state and results, bit for bit.
func (s *State) Apply(index uint64, cmd Command) Result {
	s.view = nil
	if index <= s.t.Applied {
		return refused(errs.New(errs.Internal, "apply command", "log index %d comes after %d", index, s.t.Applied))
	}
	s.t.Applied = index
	r := s.t.dispatch(cmd)
	if len(r.Events) > 0 {
		r.Index = index
	}
	return r
}

// View returns an immutable view of the current state. It costs a few allocations regardless of the state's
// size, and none if no command has been applied since the last call.
func (s *State) View() *View {
	if s.view == nil {
		s.view = newView(s.t.Clone())
	}
	return s.view
}

// Snapshot captures the current state for WriteTo, in O(1).
func (s *State) Snapshot() *Snapshot { return s.View().Snapshot() }

// dispatch validates a command, answers it if it is a remembered retry, and otherwise applies it. A
// successful command raises the state's version to at least its own.
func (t *machine) dispatch(c Command) Result {
	if err := c.check(); err != nil {
		return refused(err)
	}
	if needsDedup(c) && c.CommandID() == 0 {
		return refused(errs.New(errs.InvalidArgument, "apply command", "a command that creates something needs a command id").
			WithHint("generate a random command id, and reuse it for each retry"))
	}
	if t.Cell.ID == 0 && c.Type() != TypeFormCell {
		return refused(errs.New(errs.Unavailable, "apply command", "the cell has not formed").
			WithHint("wait until the metadata servers have formed the cell"))
	}
	if r, ok := t.repeated(c); ok {
		return r
	}
	var r Result
	if err := c.apply(t, &r); err != nil {
		return refused(err)
	}
	t.Version = max(t.Version, Since(c))
	t.remember(c, &r)
	return r
}

// Result is the outcome of a command. Only the fields that apply to the command are set.
type Result struct {
	Err    error // nil or *errs.Error; if set, nothing was changed
	Repeat bool  // an equal command was applied before; this is its result

	Cell     layout.CellID      // FormCell, RegisterServer, OpenSession
	Server   layout.ServerID    // RegisterServer
	Devices  []layout.DeviceID  // RegisterServer: in the command's order, then those it omitted
	Session  layout.SessionID   // OpenSession
	Volume   layout.VolumeID    // every command on a volume
	Epoch    layout.Epoch       // AcquireLease
	Snapshot layout.SnapshotID  // PinSnapshot; RollbackVolume: the previous contents (0 in a retry)
	Segments []layout.SegmentID // AllocateSegments; RecordRoot: those listed that are retired or gone
	Open     *OpenVolume        // AcquireLease: as of this command

	Events []Event
	Index  uint64 // the index of the log entry, if there are events
}

func refused(err error) Result { return Result{Err: err} }

func (r *Result) emit(e Event) { r.Events = append(r.Events, e) }

// View is the state at one moment. It never changes, and has the read methods of
// catalog.View. What they return belongs to the caller, except for the slices inside records.
type View struct {
	reader
	t *catalog.Tables
}

type reader = catalog.View

func newView(t *catalog.Tables) *View { return &View{t.View(), t} }

// Repeats reports whether the command's job already has exactly this reservation. If it has a different
// one, the error is Conflict.
func (v *View) Repeats(c Reserve) (bool, error) { return c.repeats(v.t) }

// Snapshot returns this state in a form that can be written.
func (v *View) Snapshot() *Snapshot { return &Snapshot{v.t} }

// Snapshot is the state at one moment, ready to be written.
type Snapshot struct{ t *catalog.Tables }

// WriteTo writes the snapshot as a stream. It may run concurrently with Apply.
func (s *Snapshot) WriteTo(w io.Writer) (int64, error) { return codec.Write(w, s.t) }

// Restore reads a snapshot as a stream, and checks every record. Errors: Corrupt, Version,
// and the reader's own.
func Restore(r io.Reader) (*State, error) {
	t, err := codec.Read(r, Version)
	if err != nil {
		return nil, err
	}
	return &State{t: &machine{t}}, nil
}

// SkipSnapshot reads exactly one snapshot from r, by the lengths of its frames. It verifies
// nothing else. Errors: Corrupt, and the reader's own.
func SkipSnapshot(r io.Reader) error { return codec.Skip(r) }
