package state

import (
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
)

func (c MarkFinalized) apply(t *machine, r *Result) error {
	op := "mark finalized"
	todo, err := t.selectSegments(op, c.Segments, func(s *Segment) (bool, error) {
		if s != nil && s.Unsealed() {
			return false, errs.New(errs.Conflict, op, "segment %d is %v", s.ID, s.State).WithHint("seal it first")
		}
		return s != nil && s.State == Sealed, nil
	})
	if err != nil {
		return err
	}
	t.change(todo, func(s *Segment, v *Volume) {
		s.State = Finalized
		t.PutSegment(s, v)
		r.emit(SegmentFinalized{Segment: s.ID})
	})
	return nil
}

func (c ReplaceShard) check() error {
	if c.Segment == 0 || c.Generation == 0 || c.Device == 0 || c.Shard >= layout.MaxShards {
		return errs.New(errs.InvalidArgument, "replace shard", "shard %d/%d generation %d to device %d", c.Segment, c.Shard, c.Generation, c.Device)
	}
	return nil
}

// apply does a compare-and-swap on one shard's placement. The old shard may be deleted only after it has succeeded.
func (c ReplaceShard) apply(t *machine, r *Result) error {
	op := "replace shard " + layout.ShardKey{Segment: c.Segment, Shard: c.Shard}.String()
	s, err := t.Named(op, c.Segment)
	if err != nil {
		return err
	}
	if s == nil || int(c.Shard) >= len(s.Placements) {
		return errs.New(errs.NotFound, op, "there is no such shard").WithHint("delete the new copy")
	}
	d, ok := t.Devices.Get(c.Device)
	if !ok {
		return errs.New(errs.NotFound, op, "device %d is unknown", c.Device)
	}
	r.Volume = s.Volume
	was, now := s.Placements[c.Shard], Placement{Device: c.Device, Generation: c.Generation + 1}
	if was == now {
		r.Repeat = true
		return nil
	}
	if was.Generation != c.Generation {
		return errs.New(errs.StaleGeneration, op, "it is at generation %d on device %d, not at %d", was.Generation, was.Device, c.Generation).
			WithHint("another rebuild finished first: delete the new copy")
	}
	if d.State == DeviceDead {
		return errs.New(errs.Conflict, op, "device %d is dead", c.Device).WithHint("choose another device")
	}
	if s.State != Finalized {
		return errs.New(errs.Conflict, op, "the segment is %v: only finalized shards are sources", s.State)
	}
	if err := t.CheckApart(op, s, c.Shard, c.Device); err != nil {
		return err
	}
	v := t.Volume(s.Volume)
	s.Placements[c.Shard] = now
	s.Lost = s.Lost.Without(c.Shard)
	if c.Incomplete {
		s.Lost = s.Lost.With(c.Shard)
	}
	t.PutSegment(s, v)
	t.PutVolume(v)
	r.emit(ShardReplaced{Shard: layout.ShardKey{Segment: c.Segment, Shard: c.Shard}, Old: was, New: now})
	return nil
}

func (c MarkDeleted) apply(t *machine, r *Result) error {
	op := "mark deleted"
	todo, err := t.selectSegments(op, c.Segments, func(s *Segment) (bool, error) {
		if s == nil {
			return false, nil
		}
		if v := t.Volume(s.Volume); t.Needed(s, v) {
			return false, errs.New(errs.Conflict, op, "segment %d of volume %s is needed", s.ID, v.FullName()).
				WithHint("its shards must not be deleted; this is a bug in the caller")
		}
		return true, nil
	})
	if err != nil {
		return err
	}
	var touched []layout.VolumeID
	t.change(todo, func(s *Segment, v *Volume) {
		t.DropSegment(s, v)
		touched = append(touched, v.ID)
		r.emit(SegmentDeleted{Segment: s.ID})
	})
	for _, id := range touched {
		if v := t.Volume(id); v != nil {
			t.releaseUnused(v, r)
		}
	}
	return nil
}

func (c MarkLost) check() error { return checkShards("mark lost", c.Shards) }

func (c MarkSound) check() error { return checkShards("mark sound", c.Shards) }

func checkShards(op string, list []ShardAt) error {
	if len(list) == 0 || len(list) > MaxSegmentList {
		return errs.New(errs.InvalidArgument, op, "%d shards given, 1 to %d are allowed", len(list), MaxSegmentList)
	}
	for _, at := range list {
		if at.Segment == 0 || at.Generation == 0 || at.Shard >= layout.MaxShards {
			return errs.New(errs.InvalidArgument, op, "shard %d/%d generation %d", at.Segment, at.Shard, at.Generation)
		}
	}
	return nil
}

func (c MarkLost) apply(t *machine, r *Result) error {
	t.markShards(c.Shards, func(s *Segment, i layout.ShardIndex) bool {
		if s.Lost.Has(i) {
			return false
		}
		s.Lost = s.Lost.With(i)
		r.emit(ShardLost{Shard: layout.ShardKey{Segment: s.ID, Shard: i}})
		return true
	})
	return nil
}

func (c MarkSound) apply(t *machine, r *Result) error {
	t.markShards(c.Shards, func(s *Segment, i layout.ShardIndex) bool {
		if !s.Lost.Has(i) {
			return false
		}
		s.Lost = s.Lost.Without(i)
		r.emit(ShardRepaired{Shard: layout.ShardKey{Segment: s.ID, Shard: i}})
		return true
	})
	return nil
}

// markShards calls mark for each shard of a sealed or finalized segment that still has the generation that
// the sender observed. mark reports whether it changed the segment.
func (t *machine) markShards(list []ShardAt, mark func(*Segment, layout.ShardIndex) bool) {
	for _, at := range list {
		s := t.Segment(at.Segment)
		if s == nil || s.State != Sealed && s.State != Finalized || int(at.Shard) >= len(s.Placements) || s.Placements[at.Shard].Generation != at.Generation {
			continue
		}
		if mark(s, at.Shard) {
			v := t.Volume(s.Volume)
			t.PutSegment(s, v)
			t.PutVolume(v)
		}
	}
}

// MarkBadParity records that a deep scrub found parity in a segment that matches its
// checksums but is not the encoding of the data. The mark lasts as long as the segment, unless a
// later deep scrub settles the dispute. A segment that is gone is ignored.
type MarkBadParity struct {
	ID      CommandID        `cbor:"1,keyasint,omitempty" since:"8"`
	Segment layout.SegmentID `cbor:"2,keyasint,omitempty" since:"8"`
	// Settled removes the mark instead.
	Settled bool `cbor:"3,keyasint,omitempty" since:"12"`
}

func (c MarkBadParity) since() uint32 { return 8 }

func (c MarkBadParity) check() error {
	if c.Segment == 0 {
		return errs.New(errs.InvalidArgument, "mark bad parity", "no segment")
	}
	return nil
}

func (c MarkBadParity) apply(t *machine, _ *Result) error {
	s := t.Segment(c.Segment)
	if s == nil || s.State != Finalized {
		return nil
	}
	v := t.Volume(s.Volume)
	list := slices.DeleteFunc(slices.Clone(v.BadParity), func(id layout.SegmentID) bool { return id == s.ID || t.Segment(id) == nil })
	if !c.Settled {
		list = append(list, s.ID)
	}
	// An empty list must be nil, as it is after loading a snapshot.
	v.BadParity = append([]layout.SegmentID(nil), list[max(0, len(list)-MaxBadParity):]...)
	t.PutVolume(v)
	return nil
}

// AdoptShards records, in a restored cell, that shards of a finalized segment moved after the backup. It is
// atomic, because shards may have swapped devices. It may displace lost shards; see Tables.WithStrays in
// package catalog.
type AdoptShards struct {
	ID      CommandID        `cbor:"1,keyasint,omitempty" since:"7"`
	Segment layout.SegmentID `cbor:"2,keyasint,omitempty" since:"7"`
	Shards  []Stray          `cbor:"3,keyasint,omitempty" since:"7"`
}

func (c AdoptShards) since() uint32 { return 7 }

func (c AdoptShards) check() error {
	if c.Segment == 0 || len(c.Shards) == 0 || len(c.Shards) > layout.MaxShards {
		return errs.New(errs.InvalidArgument, "adopt shards", "%d of segment %d", len(c.Shards), c.Segment)
	}
	return nil
}

func (c AdoptShards) apply(t *machine, r *Result) error {
	const op = "adopt shards"
	s := t.Segment(c.Segment)
	if s == nil || s.State != Finalized {
		return errs.New(errs.Conflict, op, "segment %d does not exist or is not finalized", c.Segment)
	}
	var replaced []ShardReplaced
	for _, stray := range c.Shards {
		key := layout.ShardKey{Segment: s.ID, Shard: stray.Shard}
		if int(stray.Shard) >= len(s.Placements) || stray.At.Generation <= s.Placements[stray.Shard].Generation {
			return errs.New(errs.StaleGeneration, op, "generation %d of shard %v is not newer", stray.At.Generation, key)
		}
		if d, ok := t.Devices.Get(stray.At.Device); !ok || d.State == DeviceDead {
			return errs.New(errs.Conflict, op, "device %d is dead or unknown", stray.At.Device)
		}
		replaced = append(replaced, ShardReplaced{Shard: key, Old: s.Placements[stray.Shard], New: stray.At})
	}
	s = t.WithStrays(*s, c.Shards)
	for _, stray := range c.Shards {
		if err := t.CheckApart(op, s, stray.Shard, stray.At.Device); err != nil {
			return err
		}
	}
	v := t.Volume(s.Volume)
	t.PutSegment(s, v)
	t.PutVolume(v)
	for _, e := range replaced {
		r.emit(e)
	}
	return nil
}
