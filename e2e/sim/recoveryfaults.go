package sim

import (
	"time"

	"strake/e2e/sim/des"
	"strake/e2e/sim/disk"
	"strake/internal/layout"
)

// A recoverer is a client or a janitor that recovers a volume. If it dies after the metadata service has
// committed its CloseEpoch, but before it has sealed its copy of the tail, it leaves acknowledged stripes
// in an unsealed segment, and nowhere else.

// epochOf is one epoch of one volume.
type epochOf struct {
	volume layout.VolumeID
	epoch  layout.Epoch
}

// closed kills a recoverer that is marked to die, right after its epoch was closed.
func (s *Sim) closed(v layout.VolumeID, e layout.Epoch) {
	key := epochOf{v, e}
	p := s.killOnClose[key]
	delete(s.killOnClose, key)
	if p == nil || s.Healed {
		return
	}
	s.After(0, func() {
		s.Note("recoverer dies with its tail unsealed", uint64(v), uint64(e))
		s.Rare("a recoverer died before it sealed its tail")
		s.killRecoverer(p)
		s.damageTail(v, e)
	})
}

// killRecoverer ends a client that recovered, or a server's janitors.
func (s *Sim) killRecoverer(p *des.Process) {
	for _, c := range s.clients {
		if &c.Process == p {
			c.Kill()
			s.After(s.Between(time.Millisecond, 300*time.Millisecond), c.Start)
		}
	}
	for _, c := range s.chunks {
		if &c.Process == p {
			for _, j := range c.janitors {
				j.Kill()
			}
			c.janitors = nil
		}
	}
}

// damageTail corrupts one shard of the tail and takes the server of another down for a while. Together, the
// faults may affect more than m shards.
func (s *Sim) damageTail(v layout.VolumeID, e layout.Epoch) {
	page, _ := s.Newest.Unsealed(v, 0, 0)
	for i := range page {
		g := &page[i]
		if g.Map || g.Epoch != e {
			continue
		}
		for at, p := range g.Placements {
			c := s.onDevice(s.Newest, p.Device)
			switch {
			case c == nil || !c.serving:
			case c.damaged && s.stores.Mode == disk.ModeData:
				f := c.disk.ShardFile(layout.ShardKey{Segment: g.ID, Shard: layout.ShardIndex(at)}, p.Generation)
				for range 6 {
					s.flip(c, f)
				}
			case s.Chance(700):
				c.crash()
				s.restartLater(c)
			}
		}
	}
}
