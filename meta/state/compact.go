package state

import (
	"bytes"
	"cmp"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state/internal/catalog"
)

// CompactSnapshots replaces segments that snapshots hold by copies of their live blocks, for the
// volume and its snapshots at once. It is refused with Busy if a snapshot that holds one of them
// has no new map, or if a reader or a clone has a copy of its old map.
//
// The new segments were allocated as map segments, so that no recovery takes them for a part of
// the log. Copies become data segments here. Their stripes reuse seqs from the time when the
// blocks were written, so the usual intervals say which snapshots hold them. Every map that
// refers to them covers those seqs, so they are never replayed.
type CompactSnapshots struct {
	Root      RecordRoot         `cbor:"1,keyasint,omitempty" since:"10"` // refers to none of Released
	Shared    []Seal             `cbor:"2,keyasint,omitempty" since:"10"` // copies to which Root may refer
	Unshared  []Seal             `cbor:"3,keyasint,omitempty" since:"10"` // copies for snapshots alone
	Pages     []Seal             `cbor:"4,keyasint,omitempty" since:"10"` // the snapshots' new map pages
	Snapshots []SnapshotMap      `cbor:"5,keyasint,omitempty" since:"10"`
	Released  []layout.SegmentID `cbor:"6,keyasint,omitempty" since:"10"`
}

// SnapshotMap is a snapshot's new map, which covers its seq.
type SnapshotMap struct {
	Snapshot layout.SnapshotID `cbor:"1,keyasint,omitempty" since:"10"`
	Page     []byte            `cbor:"2,keyasint,omitempty" since:"10"` // empty: it keeps its map, which does
}

const compactOp = "compact snapshots"

func (CompactSnapshots) since() uint32 { return 10 }

func (c CompactSnapshots) check() error {
	for _, s := range c.Snapshots {
		if len(s.Page) > MaxRootPage {
			return errs.New(errs.InvalidArgument, compactOp, "a root page of %d bytes, at most %d are allowed", len(s.Page), MaxRootPage)
		}
	}
	return cmp.Or(c.Root.check(), checkSegmentList(compactOp, c.Released),
		catalog.CheckSeals(compactOp, slices.Concat(c.Shared, c.Unshared, c.Pages, c.Root.MapLists)))
}

func (c CompactSnapshots) apply(t *machine, r *Result) error {
	v, err := t.Current(compactOp, c.Root.Volume, c.Root.Epoch)
	if err != nil {
		return err
	}
	if c.Root.Root.Number <= v.Root.Number { // a repeat, or an error
		return c.Root.apply(t, r)
	}
	snapshots, err := c.judgeSnapshots(t, v)
	if err != nil {
		return err
	}
	if err := cmp.Or(c.judgeNew(t, v), c.judgeReleased(t, v, snapshots)); err != nil {
		return err
	}
	if err := c.Root.apply(t, r); err != nil {
		return err
	}
	v = t.Volume(v.ID)
	c.adopt(t, v, snapshots, r)
	for _, id := range c.Released {
		if s := t.Segment(id); s != nil && s.State != Dropped {
			s.Retired = 0
			t.setDropped(s, v, r)
		}
	}
	t.PutVolume(v)
	return nil
}

// judgeSnapshots returns the changed records of the snapshots that still exist.
func (c CompactSnapshots) judgeSnapshots(t *machine, v *Volume) (map[layout.SnapshotID]*Frozen, error) {
	changed := map[layout.SnapshotID]*Frozen{}
	for _, s := range c.Snapshots {
		f := t.SnapshotOf(s.Snapshot)
		switch {
		case f == nil || f.Volume != v.ID: // removed or evicted meanwhile
			continue
		case t.InUse(f.ID):
			return nil, errs.New(errs.Busy, compactOp, "snapshot %s is open, or has a clone", f.Name)
		case f.Seq > c.Root.Root.Covers || len(s.Page) == 0 && len(f.Compacted) == 0 && f.Root.Covers < f.Seq:
			return nil, errs.New(errs.InvalidArgument, compactOp, "snapshot %s at seq %d has no map, or is newer than the volume's root", f.Name, f.Seq)
		case len(s.Page) > 0:
			f.Compacted, f.Last = bytes.Clone(s.Page), t.Last.Segment
		}
		changed[f.ID] = f
	}
	return changed, nil
}

// judgeNew checks that the new segments are the writer's own, and that no root refers to them.
func (c CompactSnapshots) judgeNew(t *machine, v *Volume) error {
	for i, seal := range slices.Concat(c.Shared, c.Unshared, c.Pages) {
		s, isCopy := t.Segment(seal.Segment), i < len(c.Shared)+len(c.Unshared)
		switch {
		case s == nil || s.Volume != v.ID || s.State != Open || !s.Map || s.Listed:
			return errs.New(errs.InvalidArgument, compactOp, "segment %d was not allocated for this compaction", seal.Segment)
		case seal.Count == 0 || isCopy && seal.Last > v.Root.Covers:
			return errs.New(errs.InvalidArgument, compactOp, "segment %d is empty, or ends after the volume's root", s.ID)
		}
		if err := seal.Fits(s); err != nil {
			return err
		}
	}
	return nil
}

// judgeReleased checks that nothing will refer to the released segments.
func (c CompactSnapshots) judgeReleased(t *machine, v *Volume, changed map[layout.SnapshotID]*Frozen) error {
	var released []*Segment
	for _, id := range c.Released {
		switch s := t.Segment(id); {
		case s == nil || s.Volume == v.ID && s.State == Dropped:
		case s.Volume != v.ID || s.Unsealed() || !s.Map && s.Seal.Last > v.Root.Covers:
			return errs.New(errs.InvalidArgument, compactOp, "segment %d is not a sealed segment that the volume's root covers", id)
		case s.Retired == 0 && !slices.Contains(c.Root.Retired, id) && !slices.Contains(c.Root.RetiredMap, id):
			return errs.New(errs.Busy, compactOp, "the volume still refers to segment %d", id)
		default:
			released = append(released, s)
		}
	}
	view := t.View()
	for f := range view.NewestFirst(v.ID) {
		if changed[f.ID] == nil && slices.ContainsFunc(released, f.Needs) {
			return errs.New(errs.Busy, compactOp, "snapshot %s was taken meanwhile", f.Name)
		}
	}
	return nil
}

// adopt records the snapshots' maps, and seals the new segments with intervals that span them.
func (c CompactSnapshots) adopt(t *machine, v *Volume, changed map[layout.SnapshotID]*Frozen, r *Result) {
	oldest, newest := v.Root.Number, Root{}
	for _, s := range c.Snapshots {
		if f := changed[s.Snapshot]; f != nil {
			t.PutSnapshot(f)
			oldest = min(oldest, f.Root.Number)
			newest.Number, newest.Covers = max(newest.Number, f.Root.Number), max(newest.Covers, f.Root.Covers)
		}
	}
	for i, seal := range slices.Concat(c.Shared, c.Unshared) {
		s := t.Segment(seal.Segment)
		if s.Map, s.Born = false, 0; i >= len(c.Shared) {
			s.Retired = uint64(max(newest.Covers+1, seal.Last))
		}
		t.sealSegment(s, seal, v, r)
	}
	for _, seal := range c.Pages {
		s := t.Segment(seal.Segment)
		s.Born, s.Retired = oldest, uint64(newest.Number+1)
		t.sealSegment(s, seal, v, r)
	}
}
