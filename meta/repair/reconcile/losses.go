package reconcile

import (
	"strake/internal/layout"
	"strake/meta/state"
)

const (
	// maxLoss limits the lost segments that are tracked for one volume.
	maxLoss = 256
	// lossTries is how often in a row a garbage collection job (a Clean task) for lost segments may fail.
	lossTries = 2
)

// Loss lists the segments that miss more than m shards and that a volume's map still refers to. Their
// unreadable blocks may since have been overwritten or discarded. Only the volume's writer can find that
// out. It then removes the segments from the map, and the volume is no longer lost.
type Loss struct {
	Segments []layout.SegmentID
	// Evacuate lists the segments that no returning server can restore, so their live blocks are worth moving.
	Evacuate []layout.SegmentID

	since layout.Seq // the volume's last seq when the loss was first seen
}

// NoteLost replaces the planner's list of lost segments.
func (p *Planner) NoteLost(view *state.View, lost []*state.Segment) {
	pl, before := plan{p: p, view: view}, p.losses
	p.losses = map[layout.VolumeID]Loss{}
	for _, s := range lost {
		l, ok := p.losses[s.Volume]
		if s.Retired != 0 || s.Unsealed() || len(l.Segments) == maxLoss {
			continue
		}
		if old, known := before[s.Volume]; known {
			l.since = old.since
		} else if !ok {
			v, _ := view.Volume(s.Volume)
			l.since = v.LastSeq
		}
		l.Segments = append(l.Segments, s.ID)
		if j, _ := pl.healthOf(s); j.lost.Count() > int(s.Geometry.M) {
			l.Evacuate = append(l.Evacuate, s.ID)
		}
		p.losses[s.Volume] = l
	}
}

// LossOf returns a volume's lost segments as of the last call of NoteLost.
func (p *Planner) LossOf(id layout.VolumeID) Loss { return p.losses[id] }

// mayBeReadable reports whether a chunk server should check that a volume still needs its lost
// segments. An outage alone does not justify that check, unless the volume was written during it.
func (pl *plan) mayBeReadable(v *state.Volume) bool {
	l, lost := pl.p.losses[v.ID]
	return lost && (len(l.Evacuate) > 0 || v.LastSeq > l.since) &&
		pl.failures(Clean{Volume: v.ID}) < lossTries && len(pl.upServers()) > int(v.Geometry.M)
}
