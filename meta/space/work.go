package space

import (
	"slices"
	"time"

	"strake/internal/layout"
	"strake/internal/space/fit"
	"strake/internal/space/govern"
	"strake/meta/state"
)

// forecastPausePerSegment scales the interval between forecasts with the size of the cell, so that reading
// its segments takes a few percent of a core.
const forecastPausePerSegment = 20 * time.Microsecond

// work is the space that the accepted drains, rewrites and moves still need, according to a recent
// forecast. Writes may not use that space. An old forecast errs on the safe side, because the work done
// since then counts twice.
type work struct {
	applied uint64    // the log index of the view that the forecast used
	pending bool      // the forecast found work in progress
	next    time.Time // when another forecast is due
	// takes is the change in each device's used bytes once all shards have moved.
	takes map[layout.DeviceID]int64
	tiers [len(layout.Tiers)]tierWork
}

// tierWork is the zero value if the work in a tier cannot finish. No room is then withheld from writes.
type tierWork struct {
	finishes bool
	loads    []fit.Load // the data to be rewritten, and the room that its collectors need
	growth   []fit.Load // the part of the data that a change of geometry adds
}

// hasWork reports whether a drain, a change of geometry or a move between tiers may be in progress.
func (g *Governor) hasWork(view *state.View) bool {
	for d := range view.AllDevices() {
		if d.State == state.DeviceDraining && !view.Empty(d.ID) {
			return true
		}
	}
	for v := range branches(view, "") {
		if v.FormerSegments > 0 {
			return true
		}
	}
	receiving := receivingTiers(view, g.cluster(view))
	return slices.Contains(receiving[:], true)
}

// ForecastDue reports whether the leader must call Foresee, because work is in progress.
func (g *Governor) ForecastDue(view *state.View) bool {
	g.mu.Lock()
	w := g.work
	g.mu.Unlock()
	due := w.pending && !g.now().Before(w.next)
	if w.applied == 0 { // The term has just begun.
		due = g.hasWork(view)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.work.applied = max(g.work.applied, 1)
	if due {
		g.work.next = g.nextForecast(view)
	}
	return due
}

func (g *Governor) nextForecast(view *state.View) time.Time {
	return g.now().Add(time.Duration(view.Counts().Segments) * forecastPausePerSegment)
}

// Foresee finds the room that accepted work needs, and withholds that room from writes. The caller that accepts
// or cancels such work calls it before it replies.
func (g *Governor) Foresee() {
	view := g.store.View()
	w := work{applied: view.Applied(), pending: g.hasWork(view), next: g.nextForecast(view)}
	var progress [len(layout.Tiers)]govern.Progress
	if w.pending {
		f := g.forecast(view, change{waits: true})
		w.takes = f.takes()
		for _, tier := range layout.Tiers {
			w.tiers[tier], progress[tier] = f.work(tier)
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if w.applied < g.work.applied {
		return
	}
	g.work = w
	for _, tier := range layout.Tiers {
		g.core.SawWork(g.now(), tier, progress[tier])
	}
}

// takes returns how much more each device holds in the forecast than now.
func (f *forecast) takes() map[layout.DeviceID]int64 {
	takes := map[layout.DeviceID]int64{}
	for i, d := range f.cluster.Devices {
		takes[d.ID] = int64(d.Used) - int64(f.usedNow[i])
	}
	return takes
}

// work returns the space that the accepted work needs in a tier, and the work's progress.
func (f *forecast) work(tier layout.Tier) (tierWork, govern.Progress) {
	if !f.mayFinish(tier, govern.LeftByRewrites) {
		return tierWork{}, govern.Progress{}
	}
	cell := f.tier(tier, 0)
	kept := f.headroom(cell, tier, govern.KeptForRewrites)
	uncollected := TierOf(f.cluster, tier)
	uncollected.Promised = slices.Concat(cell.Promised, kept)
	progress := govern.Progress{Left: f.left, NeedsGarbage: f.garbage[tier] > 0 && !uncollected.Fits()}
	return tierWork{finishes: true, loads: slices.Concat(f.moving[tier], kept), growth: f.added[tier]}, progress
}

// mayFinish reports whether the data that moves within or into a tier can find room while the given
// fraction of the headroom stays free. It adds no safety margin for random placement (see package fit).
// Writes may use up everything but the room and margin that were kept for the work, and the work must still
// count as able to finish then, or it would lose that room.
func (f *forecast) mayFinish(tier layout.Tier, part float64) bool {
	cell := f.tier(tier, 0)
	tooWide := slices.ContainsFunc(f.moving[tier], func(l fit.Load) bool { return l.Geometry.Shards() > cell.Servers() })
	cell.Promised = append(cell.Promised, f.headroom(cell, tier, part)...)
	return !tooWide && cell.MayFit()
}

// headroom returns a part of a tier's headroom as a load, if a change of geometry makes data larger there.
func (f *forecast) headroom(cell fit.Cell, tier layout.Tier, part float64) []fit.Load {
	if len(f.added[tier]) == 0 {
		return nil
	}
	return []fit.Load{{Geometry: f.added[tier][0].Geometry, Bytes: uint64(part * float64(cell.Headroom()))}}
}

// Promised returns the data that a tier is committed to store beyond what its volumes store: what reservations
// have not used, and what changes of geometry add.
func (g *Governor) Promised(view *state.View, tier layout.Tier) []fit.Load {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Concat(g.usageSummary(view).tiers[tier].Cell.Promised, g.work.tiers[tier].growth)
}
