package state

import (
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state/internal/catalog"
)

func (c AllocateSegments) check() error {
	op := "allocate segments"
	if c.Count < 1 || c.Count > MaxAllocate || len(c.Placed) == 0 || len(c.Placed) > int(c.Count) {
		return errs.New(errs.InvalidArgument, op, "%d segments requested, %d placed; 1 to %d are allowed", c.Count, len(c.Placed), MaxAllocate)
	}
	for _, p := range c.Placed {
		if !p.Geometry.Valid() || len(p.Devices) != p.Geometry.Shards() {
			return errs.New(errs.InvalidArgument, op, "geometry %v on %d devices", p.Geometry, len(p.Devices))
		}
		if err := catalog.CheckShardLength(op, p.ShardLength); err != nil {
			return err
		}
		if p.ShardLength < c.ShardLength {
			return errs.New(errs.InvalidArgument, op, "shards of %d bytes, at least %d were requested", p.ShardLength, c.ShardLength)
		}
	}
	return nil
}

func (c AllocateSegments) apply(t *machine, r *Result) error {
	v, err := t.Current("allocate segments", c.Volume, c.Epoch)
	if err != nil {
		return err
	}
	op := "allocate segments of volume " + v.FullName()
	r.Volume, r.Epoch = v.ID, v.Epoch
	if done, err := t.allocatedBy(op, c, r); done || err != nil {
		return err
	}
	if v.Holder == 0 || v.Holder != c.Session {
		return errs.New(errs.LeaseLost, op, "session %d does not hold epoch %d", c.Session, c.Epoch).WithHint("reopen the volume")
	}
	if v.Purged && !c.Map {
		return errs.New(errs.InvalidArgument, op, "a purged branch takes no writes")
	}
	if v.Unsealed+uint64(len(c.Placed)) > MaxUnsealed {
		return errs.New(errs.Overloaded, op, "it has %d unsealed segments, at most %d are allowed", v.Unsealed, MaxUnsealed).
			WithHint("seal segments that are full or abandoned")
	}
	for _, p := range c.Placed {
		if err := t.checkPlaced(op, v, p); err != nil {
			return err
		}
	}
	for _, p := range c.Placed {
		t.Last.Segment++
		s := &Segment{ID: t.Last.Segment, Volume: v.ID, Epoch: c.Epoch, Command: c.ID, Geometry: p.Geometry, ShardLength: p.ShardLength, Map: c.Map}
		if c.Map {
			s.Born = v.Root.Number + 1
		}
		for _, d := range p.Devices {
			s.Placements = append(s.Placements, Placement{Device: d, Generation: 1})
		}
		t.PutSegment(s, v)
		r.Segments = append(r.Segments, s.ID)
		r.emit(SegmentAllocated{Segment: s.ID, Volume: v.ID})
	}
	t.PutVolume(v)
	return nil
}

// allocatedBy detects a retry by finding the unsealed segments that carry the command's ID. If those were
// dropped because their shards could not be created, the retry allocates new ones.
func (t *machine) allocatedBy(op string, c AllocateSegments, r *Result) (done bool, err error) {
	if c.ID == 0 {
		return false, errs.New(errs.InvalidArgument, op, "a command that creates something needs a command id")
	}
	for _, id := range t.Members(t.Unsealed, uint64(c.Volume)) {
		if record, _ := t.Segments.Get(id); catalog.CommandOf(record) != c.ID {
			continue
		}
		s := t.Segment(id)
		if s.Map != c.Map || s.Epoch != c.Epoch || s.ShardLength < c.ShardLength || len(r.Segments) == int(c.Count) {
			return false, errs.New(errs.Conflict, op, "command id %d allocated segment %d for another request", c.ID, id).
				WithHint("generate a new command id for each new command")
		}
		r.Segments = append(r.Segments, id)
	}
	r.Repeat = len(r.Segments) > 0
	return r.Repeat, nil
}

// checkPlaced validates the leader's placement. The volume must allow its geometry.
// Shards must be on distinct devices, and on distinct servers if the cell has more than one.
func (t *machine) checkPlaced(op string, v *Volume, p PlacedSegment) error {
	if !v.Allows(p.Geometry) {
		return errs.New(errs.InvalidArgument, op, "geometry %v for a volume of %v: k may narrow, m never changes", p.Geometry, v.Geometry)
	}
	for i, id := range p.Devices {
		d, ok := t.Devices.Get(id)
		if !ok {
			return errs.New(errs.NotFound, op, "device %d is unknown", id)
		}
		for _, other := range p.Devices[:i] {
			if o, _ := t.Devices.Get(other); other == id || o.Server == d.Server && t.Servers.Len() > 1 {
				return errs.New(errs.InvalidArgument, op, "devices %d and %d are on one server: one loss would take two shards", other, id)
			}
		}
	}
	return nil
}

func checkSegmentList(op string, ids []layout.SegmentID) error {
	if len(ids) == 0 || len(ids) > MaxSegmentList {
		return errs.New(errs.InvalidArgument, op, "%d segments given, 1 to %d are allowed", len(ids), MaxSegmentList)
	}
	return nil
}

func (c OpenSegments) check() error { return checkSegmentList("open segments", c.Segments) }

func (c DropSegments) check() error { return checkSegmentList("drop segments", c.Segments) }

func (c MarkFinalized) check() error { return checkSegmentList("mark finalized", c.Segments) }

func (c MarkDeleted) check() error { return checkSegmentList("mark deleted", c.Segments) }

// selectSegments calls ok for each segment before any is changed, with nil for a deleted one. A false result
// skips the segment, and an error refuses the whole command.
func (t *machine) selectSegments(op string, ids []layout.SegmentID, ok func(s *Segment) (bool, error)) (todo []layout.SegmentID, err error) {
	seen := make(map[layout.SegmentID]bool, len(ids))
	for _, id := range ids {
		s, err := t.Named(op, id)
		if err != nil {
			return nil, err
		}
		do, err := ok(s)
		if err != nil {
			return nil, err
		}
		if do && !seen[id] {
			todo = append(todo, id)
		}
		seen[id] = true
	}
	return todo, nil
}

// change calls fn with each segment and its volume, and then stores the volume.
func (t *machine) change(ids []layout.SegmentID, fn func(s *Segment, v *Volume)) {
	for _, id := range ids {
		s := t.Segment(id)
		v := t.Volume(s.Volume)
		fn(s, v)
		t.PutVolume(v)
	}
}

func (c OpenSegments) apply(t *machine, r *Result) error {
	op := "open segments"
	todo, err := t.selectSegments(op, c.Segments, func(s *Segment) (bool, error) {
		if s == nil || s.State == Dropped {
			return false, errs.New(errs.StaleEpoch, op, "a segment was released before its shards were created").WithHint("do not use it; allocate again")
		}
		if v := t.Volume(s.Volume); s.State == Allocated && v.Epoch != s.Epoch {
			return false, errs.New(errs.StaleEpoch, op, "segment %d belongs to epoch %d, the volume is at %d", s.ID, s.Epoch, v.Epoch)
		}
		return s.State == Allocated, nil
	})
	if err != nil {
		return err
	}
	t.change(todo, func(s *Segment, v *Volume) {
		s.State = Open
		t.PutSegment(s, v)
		r.emit(SegmentOpened{Segment: s.ID})
	})
	return nil
}

func (c DropSegments) apply(t *machine, r *Result) error {
	op := "drop segments"
	todo, err := t.selectSegments(op, c.Segments, func(s *Segment) (bool, error) {
		if s != nil && s.State != Allocated && s.State != Dropped {
			return false, errs.New(errs.Conflict, op, "segment %d is %v: a writer may have stripes there", s.ID, s.State).
				WithHint("seal it")
		}
		return s != nil && s.State == Allocated, nil
	})
	if err != nil {
		return err
	}
	t.change(todo, func(s *Segment, v *Volume) { t.setDropped(s, v, r) })
	return nil
}

// setDropped marks a segment as dropped, which discards its contents.
func (t *machine) setDropped(s *Segment, v *Volume, r *Result) {
	s.State, s.Listed, s.Seal, s.Lost = Dropped, false, Seal{}, 0
	t.PutSegment(s, v)
	r.emit(SegmentDropped{Segment: s.ID})
}
