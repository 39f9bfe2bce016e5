package govern

import (
	"time"

	"strake/internal/layout"
)

const (
	// reportTimeout is how long the leader waits for the writers' reports after a shortage has begun.
	// Clients of the first release send none.
	reportTimeout = 2 * ReportAge
	// statsLag is how long the free space statistics may lag: a heartbeat and the leader's periodic scan of
	// all devices, of a second each, and a margin.
	statsLag = 2500 * time.Millisecond
	// sweepDuration is how long a server that has returned takes to delete the shards that were freed while
	// it was down.
	sweepDuration = 20 * time.Second
	// unresponsiveAfter is how old a collector's last report may be before writers stop waiting for its
	// next one. It is the longest delay of a collector after a failure.
	unresponsiveAfter = time.Minute
	// remindAfter keeps the leader from waking a collector more often than the leader scans the devices.
	remindAfter = time.Second
)

// expectsRoom reports whether a stuck writer can expect space for a segment, without further reports. A
// writer is stuck if its writes wait for space that its own collector cannot free.
func (c *Core) expectsRoom(now time.Time, all *Limits) bool {
	v, l := &all.Volume, all.Refusing()
	sweeping := all.Tier.Missing() == 0 && now.Sub(c.scope(l.Scope).downAt) < sweepDuration
	measuredOtherWidth := c.reports[v.ID].DataShards != all.Tier.Cell.Geometry(v.Geometry).K
	return sweeping || measuredOtherWidth || l.freesSegment(v.Geometry) || c.workProceeds(now, l)
}

// Writer is a client that holds the lease of a volume.
type Writer struct {
	Volume layout.VolumeID
	Epoch  layout.Epoch
	Stamp  uint64 // changes whenever the volume's snapshots change
}

// fitsOnReturn reports whether servers are down, and a stuck writer's data will fit once they are
// back. The garbage on those servers cannot be reclaimed until then. stored is what the volumes of the
// refusing scope store.
func (all *Limits) fitsOnReturn(stored int64) bool {
	l, size := all.Refusing(), all.Tier.Size()+all.Tier.Missing()
	spare := l.collected
	if l.Scope.Tenant == "" {
		spare = usable(size) - (stored - l.Pool.Garbage) - (l.Pool.Reserved - all.Volume.Unused)
	}
	return all.Tier.Missing() > 0 && spare >= l.minSegment(all.Volume.Geometry)
}

// Exhausted reports whether a volume would be refused a segment, and neither collectors nor the return of servers
// will change that. Like a real refusal, it marks the scope as short of space.
// stored returns what the volumes of a scope store.
func (c *Core) Exhausted(now time.Time, all *Limits, stored func(Scope) int64) bool {
	l, g := all.Refusing(), all.Volume.Geometry
	if !l.Refuses(g) {
		return false
	}
	c.scope(l.Scope).shortAt = now
	return !l.freesSegment(g) && !all.fitsOnReturn(stored(l.Scope))
}

// KeepsWaiting makes the final decision for a stuck writer for which nothing is being freed. stored and
// writers describe the scope that refuses it. The writer waits for servers whose return will add room, and
// for writers that may have garbage or unused space which no report shows yet. If remind is not 0,
// the caller must wake that volume's collector. When no other reason to wait remains, the writer gets
// one grace period of statsLag. Later writes then fail at once, until it has been granted a segment.
func (c *Core) KeepsWaiting(now time.Time, all *Limits, stored int64, writers []Writer) (wait bool, remind layout.VolumeID) {
	if all.fitsOnReturn(stored) {
		return true, 0
	}
	s := c.scope(all.Refusing().Scope)
	for _, w := range writers {
		r, reported := c.Last(w.Volume, w.Epoch)
		outdated := reported && now.Sub(r.At) < unresponsiveAfter && (r.Unmeasured || r.Stamp != w.Stamp)
		if outdated && now.Sub(r.At) >= remindAfter {
			return true, w.Volume
		}
		unanswered := r.Shortage < s.shortage(now) && now.Sub(s.began) < reportTimeout
		if outdated || unanswered {
			return true, 0
		}
	}
	own, reported := c.reports[all.Volume.ID]
	if reported && own.FullSince.IsZero() {
		own.FullSince = now
		c.reports[all.Volume.ID] = own
	}
	return now.Sub(own.FullSince) < statsLag, 0
}
