package status

import (
	"slices"

	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/pb"
)

// damage is the cell's segments with missing shards.
type damage struct{ degraded, atRisk, lost state.LostSegments }

func (rp *Reporter) damage(view *state.View) (d damage) {
	d.degraded, d.atRisk, d.lost = view.Damage(rp.Alive.Present)
	return d
}

// addHealth adds to a volume's description how missing shards affect it and its snapshots.
func (rp *Reporter) addHealth(view *state.View, d damage, v *state.Volume, out *pb.Volume) {
	rp.addLoss(view, d.lost, v, out)
	switch {
	case len(d.lost.Of(v)) > 0:
		out.Health = "lost"
	case len(d.atRisk.Of(v)) > 0:
		out.Health = "at-risk"
	case len(d.degraded.Of(v)) > 0 || len(v.BadParity) > 0 && len(view.BadParity().Of(v)) > 0:
		out.Health = "degraded"
	default:
		out.Health = "healthy"
	}
	if !v.IsIndex() {
		return
	}
	lost, damaged := d.lost.InHead(v), []state.Volume(nil)
	if len(lost) > 0 {
		damaged = append(damaged, *v)
	}
	worsen := func(health string) {
		if slices.Index(healthOrder, health) > slices.Index(healthOrder, out.Health) {
			out.Health = health
		}
	}
	for _, data := range append(view.DataVolumes(v.ID), v) {
		if data.Undecided != "" { // its last writes are unreadable, or cannot be rebuilt
			worsen("at-risk")
		}
	}
	for _, data := range view.DataVolumes(v.ID) {
		var part pb.Volume
		rp.addHealth(view, d, data, &part)
		worsen(part.Health)
		if part.Lost != "" {
			lost, damaged = append(lost, d.lost.InHead(data)...), append(damaged, *data)
		}
	}
	if len(damaged) > 0 {
		out.Lost, out.LostHint = rp.lossText(view, lost), rp.lossHint(view, lost, fileSystemSteps(view, damaged))
	}
}

var healthOrder = []string{"healthy", "degraded", "at-risk", "lost"}

func atRiskText(segments int) string {
	return layout.CountText(segments, "segment has", "segments have") + " no redundancy left"
}

func degradedText(segments int) string {
	return layout.CountText(segments, "segment is", "segments are") + " missing a shard"
}

// inVolumes continues a sentence about segments with the volumes and snapshots that need them.
func inVolumes(view *state.View, segments state.LostSegments) string {
	if _, list := affected(view, segments); len(list) > 0 {
		return ", in " + names(view, list)
	}
	return ""
}
