package state

import (
	"bytes"
	"cmp"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/plantedbug"
	"strake/meta/state/internal/catalog"
)

// CompactSnapshots replaces segments that snapshots hold by copies of their live blocks, for the
// volume and its snapshots at once. It is refused with Busy if a snapshot that holds one of them
// has no new map, or is not movable (see View.Dependents).
//
// The clones of a snapshot that gets a new map are then marked Behind, and the segments that the snapshot
// holds are kept for them. Each clone catches up by sending this command with Rebased set. A later
// compaction lists those segments in Unused, and frees them.
//
// The new segments were allocated as map segments, so that recovery does not mistake them for part of the
// log. Copies become data segments here. Their stripes reuse seqs from the time when the blocks were
// written, so the usual rule (see Tables.Needed in package catalog) says which snapshots hold them. Every
// map that refers to them covers those seqs, so they are never replayed.
type CompactSnapshots struct {
	Root      RecordRoot         `cbor:"1,keyasint,omitempty" since:"10"` // refers to none of the Released segments
	Shared    []Seal             `cbor:"2,keyasint,omitempty" since:"10"` // copies to which Root may refer
	Unshared  []Seal             `cbor:"3,keyasint,omitempty" since:"10"` // copies that only snapshots refer to
	Pages     []Seal             `cbor:"4,keyasint,omitempty" since:"10"` // the snapshots' new map pages
	Snapshots []SnapshotMap      `cbor:"5,keyasint,omitempty" since:"10"`
	Released  []layout.SegmentID `cbor:"6,keyasint,omitempty" since:"10"`
	// Unused are those of Released that no snapshot's old map refers to or replays.
	Unused []layout.SegmentID `cbor:"7,keyasint,omitempty" since:"10"`
	// Rebased says that the branch and all its snapshots no longer need any segment of their ancestors,
	// except those that the origin's map refers to.
	Rebased bool `cbor:"8,keyasint,omitempty" since:"10"`
}

// SnapshotMap is a snapshot's new map, which covers its seq.
type SnapshotMap struct {
	Snapshot layout.SnapshotID `cbor:"1,keyasint,omitempty" since:"10"`
	Page     []byte            `cbor:"2,keyasint,omitempty" since:"10"` // empty keeps a map that already covers its seq
}

const compactOp = "compact snapshots"

func (CompactSnapshots) since() uint32 { return 10 }

func (c CompactSnapshots) check() error {
	for _, s := range c.Snapshots {
		if len(s.Page) > MaxRootPage {
			return errs.New(errs.InvalidArgument, compactOp, "a root page of %d bytes, at most %d are allowed", len(s.Page), MaxRootPage)
		}
	}
	if n := max(len(c.Released), len(c.Unused)); n > MaxSegmentList {
		return errs.New(errs.TooLarge, compactOp, "%d segments, at most %d are allowed", n, MaxSegmentList)
	}
	return cmp.Or(c.Root.check(), catalog.CheckSeals(compactOp, slices.Concat(c.Shared, c.Unshared, c.Pages, c.Root.MapLists)))
}

func (c CompactSnapshots) apply(t *machine, r *Result) error {
	v, err := t.Current(compactOp, c.Root.Volume, c.Root.Epoch)
	if err != nil {
		return err
	}
	if c.Root.Root.Number <= v.Root.Number { // a repeat, or an error
		return c.Root.apply(t, r)
	}
	snapshots, err := c.checkSnapshots(t, v)
	if err != nil {
		return err
	}
	if err := cmp.Or(c.checkNew(t, v), c.checkReleased(t, v, snapshots)); err != nil {
		return err
	}
	kept := c.keptForClones(t, snapshots)
	if err := c.Root.apply(t, r); err != nil {
		return err
	}
	v = t.Volume(v.ID)
	c.adopt(t, v, snapshots, r)
	for _, id := range c.Released {
		switch s, until := t.Segment(id), kept[id]; {
		case s == nil || s.State == Dropped:
		case until == 0:
			s.Retired = 0
			t.setDropped(s, v, r)
		case !s.Map && s.Retired != 0 && s.Retired < uint64(until): // nothing was written since the snapshot
			s.Retired, v.KeptUntil = uint64(until), until
			t.PutSegment(s, v)
		}
	}
	v.Behind = v.Behind && !c.Rebased
	t.PutVolume(v)
	return nil
}

// keptForClones returns the released segments that a clone may refer to. For a data segment, the value is
// the lowest Segment.Retired with which the clones' origin snapshots still count as needing it.
func (c CompactSnapshots) keptForClones(t *machine, changed map[layout.SnapshotID]*Frozen) map[layout.SegmentID]layout.Seq {
	kept := map[layout.SegmentID]layout.Seq{}
	for _, m := range c.Snapshots {
		f := changed[m.Snapshot]
		if f == nil || len(m.Page) == 0 || !t.Branches.Owns(uint64(f.ID)) || plantedbug.Is(plantedbug.FreedUnderAClone) {
			continue
		}
		for _, id := range c.Released {
			if s := t.Segment(id); s != nil && f.Needs(s) && !slices.Contains(c.Unused, id) {
				kept[id] = max(kept[id], f.Root.Covers+1)
			}
		}
	}
	return kept
}

// dropKept drops the retired segments that nothing needs any more, before a snapshot is taken. To keep a
// segment for clones, a compaction may have raised its Retired above the seq that the volume's root covers.
// The new snapshot would then appear to need that segment, although its deletion may have begun. The caller
// must store v afterwards.
func (t *machine) dropKept(v *Volume, r *Result) {
	if v.KeptUntil <= v.Root.Covers {
		return
	}
	for _, id := range t.Members(t.Retired, uint64(v.ID)) {
		if s := t.Segment(id); !t.Needed(s, v) {
			s.Retired = 0
			t.setDropped(s, v, r)
		}
	}
}

// checkSnapshots validates the new maps, and returns updated records for the snapshots that still exist.
func (c CompactSnapshots) checkSnapshots(t *machine, v *Volume) (map[layout.SnapshotID]*Frozen, error) {
	changed, view := map[layout.SnapshotID]*Frozen{}, t.View()
	for _, s := range c.Snapshots {
		f := t.SnapshotOf(s.Snapshot)
		if f == nil || f.Volume != v.ID { // removed or evicted meanwhile
			continue
		}
		switch _, movable := view.Dependents(f); {
		case !movable:
			return nil, errs.New(errs.Busy, compactOp, "a reader or a clone depends on the map of snapshot %s", f.Name)
		case f.Seq > c.Root.Root.Covers || len(s.Page) == 0 && len(f.Compacted) == 0 && f.Root.Covers < f.Seq:
			return nil, errs.New(errs.InvalidArgument, compactOp, "snapshot %s at seq %d has no map, or is newer than the volume's root", f.Name, f.Seq)
		case len(s.Page) > 0:
			f.Compacted, f.LastCopy = bytes.Clone(s.Page), t.Last.Segment
		}
		changed[f.ID] = f
	}
	return changed, nil
}

// checkNew checks that the new segments are the writer's own, and that no root refers to them.
func (c CompactSnapshots) checkNew(t *machine, v *Volume) error {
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

// checkReleased checks that nothing will refer to the released segments.
func (c CompactSnapshots) checkReleased(t *machine, v *Volume, changed map[layout.SnapshotID]*Frozen) error {
	var released []*Segment
	for _, id := range c.Released {
		switch s := t.Segment(id); {
		case s == nil || s.Volume == v.ID && s.State == Dropped:
		case s.Volume != v.ID || s.Unsealed() || !s.Map && s.Seal.Last > v.Root.Covers:
			return errs.New(errs.InvalidArgument, compactOp, "segment %d is not a sealed segment that the volume's root covers", id)
		case s.Retired == 0 && !v.Purged && !slices.Contains(c.Root.Retired, id) && !slices.Contains(c.Root.RetiredMap, id):
			return errs.New(errs.Busy, compactOp, "the volume still refers to segment %d", id)
		default:
			released = append(released, s)
		}
	}
	view := t.View()
	for f := range view.NewestFirst(v.ID) {
		if changed[f.ID] == nil && (c.Rebased || slices.ContainsFunc(released, f.Needs)) {
			return errs.New(errs.Busy, compactOp, "snapshot %s was taken meanwhile", f.Name)
		}
	}
	return nil
}

// adopt records the snapshots' maps, and seals the new segments. It sets each segment's lifetime (from Born
// to Retired) to span those snapshots.
func (c CompactSnapshots) adopt(t *machine, v *Volume, changed map[layout.SnapshotID]*Frozen, r *Result) {
	oldest, newest := v.Root.Number, Root{}
	for _, s := range c.Snapshots {
		if f := changed[s.Snapshot]; f != nil {
			t.PutSnapshot(f)
			if len(s.Page) > 0 {
				t.markClonesBehind(f.ID)
			}
			oldest = min(oldest, f.Root.Number)
			newest.Number, newest.Covers = max(newest.Number, f.Root.Number), max(newest.Covers, f.Root.Covers)
		}
	}
	until := newest.Covers + 1
	if !v.Purged { // a snapshot whose root covers as much as the head's refers to the same blocks
		until = min(until, v.Root.Covers)
	}
	for i, seal := range slices.Concat(c.Shared, c.Unshared) {
		s := t.Segment(seal.Segment)
		s.Map, s.Born = false, 0
		if i >= len(c.Shared) {
			s.Retired = uint64(max(until, seal.Last))
		}
		t.sealSegment(s, seal, v, r)
	}
	for _, seal := range c.Pages {
		s := t.Segment(seal.Segment)
		s.Born, s.Retired = oldest, uint64(newest.Number+1)
		t.sealSegment(s, seal, v, r)
	}
}

func (t *machine) markClonesBehind(id layout.SnapshotID) {
	view := t.View()
	for _, clone := range slices.Collect(view.Clones(id)) {
		v := *clone
		v.Behind = true
		t.PutVolume(&v)
	}
}
