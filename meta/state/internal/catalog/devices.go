package catalog

import (
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
)

// MayForget returns the error, if any, that RemoveServer would return for a known server.
func (v *View) MayForget(s *Server) error { return v.t.MayForget(s) }

func (t *Tables) MayForget(s *Server) error {
	const op = "remove server"
	if s.Up {
		return errs.New(errs.Busy, op, "server %d at %s is up", s.ID, s.DataAddress).WithHint("%s, and remove it once `strake server ls` shows it as down", t.beforeRemoval(s.Devices))
	}
	for _, id := range s.Devices {
		if t.byDevice.Owns(uint64(id)) {
			return t.holdsShards(op, id)
		}
	}
	return nil
}

// beforeRemoval returns the steps that remain before a running server with these devices can be removed.
func (t *Tables) beforeRemoval(devices []layout.DeviceID) string {
	steps := "it is drained: stop it"
	for _, id := range devices {
		switch d, _ := t.Devices.Get(id); {
		case d.Wish == WishNone:
			return "drain it, stop it"
		case t.byDevice.Owns(uint64(id)):
			steps = "wait until its shards have moved (`strake rebuild status`), stop it"
		}
	}
	return steps
}

// holdsShards returns the error for removing a device that has shards. Its hint omits completed steps.
func (t *Tables) holdsShards(op string, id layout.DeviceID) error {
	d, _ := t.Devices.Get(id)
	err := errs.New(errs.Busy, op, "device %d of server %d holds shards", id, d.Server)
	switch {
	case d.State == DeviceDead:
		return err.WithHint("it is marked dead: `strake rebuild status` shows when they are rebuilt")
	case d.Wish == WishDrained:
		return err.WithHint("its drain is not finished: start the server again, or retire the device with `strake device replace %d`", id)
	}
	return err.WithHint("`strake server drain %d` moves them; `strake device replace %d` retires a device", d.Server, id)
}

// CheckApart checks that a shard's new device holds no other shard of the segment. If the cell has more than
// one server, the same goes for the device's server.
func (t *Tables) CheckApart(op string, s *Segment, shard layout.ShardIndex, to layout.DeviceID) error {
	d, _ := t.Devices.Get(to)
	for i, p := range s.Placements {
		if i == int(shard) {
			continue
		}
		if o, _ := t.Devices.Get(p.Device); p.Device == to || o.Server == d.Server && t.Servers.Len() > 1 {
			return errs.New(errs.InvalidArgument, op, "device %d shares a server with shard %d", to, i).
				WithHint("choose a device of a server that holds no shard of the segment")
		}
	}
	return nil
}

// Stray is a shard found on a device with a newer generation than its recorded placement.
type Stray struct {
	Shard layout.ShardIndex `cbor:"1,keyasint,omitempty" since:"7"`
	At    Placement         `cbor:"2,keyasint,omitempty" since:"7"`
}

// Apart returns those strays of a segment that can be adopted together without putting two shards on one
// server. The caller passes at most one stray per shard.
func (v *View) Apart(s Segment, strays []Stray) []Stray {
	then := v.t.WithStrays(s, strays)
	for i, stray := range strays {
		if v.t.CheckApart("", then, stray.Shard, stray.At.Device) != nil {
			return v.Apart(s, slices.Concat(strays[:i], strays[i+1:]))
		}
	}
	return strays
}

// WithStrays returns a copy of s with the strays' placements. A lost shard that conflicts with one of them is
// reassigned to a device that they vacate. It stays lost and keeps its generation, so that a stray of that
// shard is still newer. Reassignment makes any intact blocks of the lost shard unreachable, so it happens
// only if k healthy shards are available.
func (t *Tables) WithStrays(s Segment, strays []Stray) *Segment {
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
		d, _ := t.Devices.Get(p.Device)
		lost := s.Lost.Has(shard) || d.State == DeviceDead
		apart := func(id layout.DeviceID) bool { return t.CheckApart("", &s, shard, id) == nil }
		if to := slices.IndexFunc(left, apart); lost && !apart(p.Device) && to >= 0 {
			s.Placements[i].Device, s.Lost = left[to], s.Lost.With(shard)
		}
	}
	return &s
}

// serving counts the shards of a segment that are not lost and are on available devices.
func (t *Tables) serving(s *Segment) (n int) {
	for i, p := range s.Placements {
		if !s.Lost.Has(layout.ShardIndex(i)) && t.serves(p.Device) {
			n++
		}
	}
	return n
}
