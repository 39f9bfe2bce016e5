package reconcile

import (
	"fmt"
	"time"

	"strake/internal/layout"
	"strake/meta/state"
)

// recoveries asks chunk servers to recover the volumes that lost their writer, with one job at a time per volume. A
// writer that returns within RecoverAfter recovers the volume itself.
func (pl *plan) recoveries() {
	page, more := pl.view.Unrecovered(pl.p.orphanedAfter, pl.p.limits.Scan)
	for _, v := range page {
		up := pl.upServers()
		pl.p.orphanedAfter = v.ID
		if age := pl.p.orphaned.observe(v.ID, pl.now); age < pl.p.limits.RecoverAfter || len(up) == 0 {
			continue
		}
		t := Recover{Volume: v.ID, Reason: reason(&v)}
		t.Server = up[(uint64(v.ID)+uint64(pl.failures(t)))%uint64(len(up))] // try another server after a failure
		pl.add(t)
	}
	if !more {
		pl.p.orphanedAfter = 0
		pl.p.orphaned.endPass()
	}
}

func reason(v *state.Volume) string {
	if v.Undecided != "" {
		return "undecided: " + v.Undecided
	}
	return fmt.Sprintf("%s without a writer", layout.CountText(v.Unsealed, "unsealed segment", "unsealed segments"))
}

// upServers returns the servers that can be given jobs, in id order.
func (pl *plan) upServers() []layout.ServerID {
	if pl.up != nil {
		return pl.up
	}
	pl.up = []layout.ServerID{}
	for _, s := range pl.view.Servers() {
		if s.Up && !pl.unresponsive(s.ID) && !pl.faultyLink(s.ID) {
			pl.up = append(pl.up, s.ID)
		}
	}
	return pl.up
}

func (pl *plan) faultyLink(id layout.ServerID) bool {
	return pl.p.FaultyLink != nil && pl.p.FaultyLink(id)
}

// unresponsive reports whether a server has missed its heartbeats for longer than DownAfter, even if it is still marked up.
func (pl *plan) unresponsive(id layout.ServerID) bool {
	h, heard := pl.p.heard[id]
	return heard && pl.now-h.last > pl.p.limits.DownAfter
}

// heard reports whether a server sent a heartbeat recently, even if it is marked down.
func (pl *plan) heard(id layout.ServerID) bool {
	h, heard := pl.p.heard[id]
	return heard && pl.now-h.last <= pl.p.limits.DownAfter
}

// wallClockTrustDivisor divides PurgeAfter to give the time (5 min for 24 h) for which a leader must have seen
// a removed volume before it trusts the wall clock, which may be wrong just after a boot.
const wallClockTrustDivisor = 288

// WallClock records the time since the Unix epoch. Only purges use it, and they take the
// earliest reading of the term: a clock that jumps ahead purges nothing early.
func (p *Planner) WallClock(unix, now time.Duration) {
	if began := unix - now; p.began == 0 || began < p.began {
		p.began = began
	}
}

// SetPurgeAfter changes Limits.PurgeAfter, also for the volumes that are removed already.
func (p *Planner) SetPurgeAfter(keep time.Duration) { p.limits.PurgeAfter = keep }

// expired reports whether a removed volume has been kept long enough. That is measured either on this
// leader's monotonic clock, or from the recorded time of the removal, which survives a change of leader.
func (pl *plan) expired(v *state.Volume) bool {
	seen, keep := pl.p.removed.observe(v.ID, pl.now), pl.p.limits.PurgeAfter
	removed := time.Duration(v.RemovedAtUnix+1) * time.Second // it was rounded down
	return seen >= keep || v.RemovedAtUnix != 0 && pl.p.began != 0 && seen >= keep/wallClockTrustDivisor && pl.p.began+pl.now-removed >= keep
}

// purges purges the removed volumes whose retention has expired.
func (pl *plan) purges() {
	page, more := pl.view.RemovedVolumes("", pl.p.removedAfter, pl.p.limits.Scan)
	for _, v := range page {
		pl.p.removedAfter = v.RemovedKey()
		if pl.expired(&v) && v.Holder == 0 {
			pl.add(Purge{Volume: v.ID})
		}
	}
	if !more {
		pl.p.removedAfter = ""
		pl.p.removed.endPass()
	}
}

// digests asks chunk servers to compute the missing digests of tags. A tag that can't be read backs off, and does not
// block those after it.
func (pl *plan) digests() {
	page := pl.view.Undigested(pl.p.undigestedAfter, pl.p.limits.Scan)
	for _, f := range page {
		up := pl.upServers()
		if len(up) == 0 {
			return
		}
		pl.p.undigestedAfter = f.ID
		t := Digest{Snapshot: f.ID}
		t.Server = up[(uint64(f.ID)+uint64(pl.failures(t)))%uint64(len(up))] // try another server after a failure
		pl.add(t)
	}
	if len(page) < pl.p.limits.Scan {
		pl.p.undigestedAfter = 0
	}
}
