package state

import (
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
)

// AdoptShards places shards of a finalized segment where they were moved in the time that
// a restored cell has forgotten. It takes all or none, since they may have changed places
// with each other.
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
		return errs.New(errs.Conflict, op, "segment %d is gone, or not finalized", c.Segment)
	}
	var replaced []ShardReplaced
	for _, stray := range c.Shards {
		key := layout.ShardKey{Segment: s.ID, Shard: stray.Shard}
		if int(stray.Shard) >= len(s.Placements) || stray.At.Generation <= s.Placements[stray.Shard].Generation {
			return errs.New(errs.StaleGeneration, op, "generation %d of shard %v is no newer one", stray.At.Generation, key)
		}
		if d, ok := t.devices.Get(stray.At.Device); !ok || d.State == DeviceDead {
			return errs.New(errs.Conflict, op, "device %d is dead, or not known", stray.At.Device)
		}
		replaced = append(replaced, ShardReplaced{Shard: key, Old: s.Placements[stray.Shard], New: stray.At})
		s.Placements[stray.Shard], s.Lost = stray.At, s.Lost.Without(stray.Shard)
	}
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
	then := s
	then.Placements = slices.Clone(s.Placements)
	for _, stray := range strays {
		then.Placements[stray.Shard] = stray.At
	}
	for i, stray := range strays {
		if v.t.checkApart("", &then, stray.Shard, stray.At.Device) != nil {
			return v.Apart(s, slices.Concat(strays[:i], strays[i+1:]))
		}
	}
	return strays
}
