package state

import (
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
)

// AdoptShards places shards of a finalized segment where they were moved in the time that
// a restored cell has forgotten. It takes all or none, since they may have changed places
// with each other. Lost shards make way for them, see withStrays.
type AdoptShards struct {
	ID      CommandID        `cbor:"1,keyasint,omitempty" since:"7"`
	Segment layout.SegmentID `cbor:"2,keyasint,omitempty" since:"7"`
	Shards  []Stray          `cbor:"3,keyasint,omitempty" since:"7"`
}

// Stray is a shard that a device holds in a newer generation than the placed one.
type Stray struct {
	Shard layout.ShardIndex `cbor:"1,keyasint,omitempty" since:"7"`
	At    Placement         `cbor:"2,keyasint,omitempty" since:"7"`
}

func (c AdoptShards) Type() Type           { return TypeAdoptShards }
func (c AdoptShards) CommandID() CommandID { return c.ID }
func (c AdoptShards) request() Command     { return c }
func (c AdoptShards) since() uint32        { return 7 }

func (c AdoptShards) check() error {
	if c.Segment == 0 || len(c.Shards) == 0 || len(c.Shards) > layout.MaxShards {
		return errs.New(errs.InvalidArgument, "adopt shards", "%d of segment %d", len(c.Shards), c.Segment)
	}
	return nil
}

func (c AdoptShards) apply(t *tables, r *Result) error {
	const op = "adopt shards"
	s := t.segment(c.Segment)
	if s == nil || s.State != Finalized {
		return errs.New(errs.Conflict, op, "segment %d does not exist or is not finalized", c.Segment)
	}
	var replaced []ShardReplaced
	for _, stray := range c.Shards {
		key := layout.ShardKey{Segment: s.ID, Shard: stray.Shard}
		if int(stray.Shard) >= len(s.Placements) || stray.At.Generation <= s.Placements[stray.Shard].Generation {
			return errs.New(errs.StaleGeneration, op, "generation %d of shard %v is not newer", stray.At.Generation, key)
		}
		if d, ok := t.devices.Get(stray.At.Device); !ok || d.State == DeviceDead {
			return errs.New(errs.Conflict, op, "device %d is dead or unknown", stray.At.Device)
		}
		replaced = append(replaced, ShardReplaced{Shard: key, Old: s.Placements[stray.Shard], New: stray.At})
	}
	s = t.withStrays(*s, c.Shards)
	for _, stray := range c.Shards {
		if err := t.checkApart(op, s, stray.Shard, stray.At.Device); err != nil {
			return err
		}
	}
	v := t.volume(s.Volume)
	t.putSegment(s, v)
	t.putVolume(v)
	for _, e := range replaced {
		r.emit(e)
	}
	return nil
}

// Apart gives those of a segment's strays, one of a shard at most, that can be adopted
// together: none comes to share a server with another shard.
func (v *View) Apart(s Segment, strays []Stray) []Stray {
	then := v.t.withStrays(s, strays)
	for i, stray := range strays {
		if v.t.checkApart("", then, stray.Shard, stray.At.Device) != nil {
			return v.Apart(s, slices.Concat(strays[:i], strays[i+1:]))
		}
	}
	return strays
}

// withStrays gives a segment with strays placed. A lost shard in their way is put down for a
// device that they leave, still lost, and in its generation, so that its own stray stays the
// newer one. What it may have of good bytes is then out of reach: it makes way only where k
// sound shards serve without it.
func (t *tables) withStrays(s Segment, strays []Stray) *Segment {
	var left []layout.DeviceID
	s.Placements = slices.Clone(s.Placements)
	for _, stray := range strays {
		left = append(left, s.Placements[stray.Shard].Device)
		s.Placements[stray.Shard], s.Lost = stray.At, s.Lost.Without(stray.Shard)
	}
	if t.serving(&s) < int(s.Geometry.K) {
		return &s
	}
	for i, p := range s.Placements {
		shard := layout.ShardIndex(i)
		d, _ := t.devices.Get(p.Device)
		lost := s.Lost.Has(shard) || d.State == DeviceDead
		apart := func(id layout.DeviceID) bool { return t.checkApart("", &s, shard, id) == nil }
		if to := slices.IndexFunc(left, apart); lost && !apart(p.Device) && to >= 0 {
			s.Placements[i].Device, s.Lost = left[to], s.Lost.With(shard)
		}
	}
	return &s
}

// serving counts the shards of a segment that are not lost, on devices that serve.
func (t *tables) serving(s *Segment) (n int) {
	for i, p := range s.Placements {
		if !s.Lost.Has(layout.ShardIndex(i)) && t.serves(p.Device) {
			n++
		}
	}
	return n
}

// Serves tells whether the state has a device and its server as answering.
func (v *View) Serves(id layout.DeviceID) bool { return v.t.serves(id) }

func (t *tables) serves(id layout.DeviceID) bool {
	d, ok := t.devices.Get(id)
	if !ok || d.State == DeviceDead || d.State == DeviceDown {
		return false
	}
	server, _ := t.servers.Get(d.Server)
	return server.Up
}
