package govern

import (
	"time"

	"strake/internal/layout"
	"strake/internal/space/fit"
)

// A rewrite converts a volume's data to a new geometry. One that makes data larger is accepted only if the
// whole headroom stays free afterwards. The following fractions of the headroom then bound the space that
// writes and the rewrite may use.
const (
	// KeptForRewrites is the fraction that writes must leave free. Overwrites can use the rest.
	KeptForRewrites = 3.0 / 4
	// LeftByRewrites is the fraction that the collector must leave free. The space between the two
	// fractions holds the victim of the rewrite's last round of garbage collection, and what the map pages
	// and relocations of other volumes take meanwhile.
	LeftByRewrites = 1.0 / 8
	// LastRound is what the last round needs: LeftByRewrites, plus one longest shard on each device for its
	// victim.
	LastRound = LeftByRewrites + 1.0/5
)

// Work is the space that the accepted drains, rewrites and moves need in a tier.
type Work struct {
	// Takes is the space that moved shards will use on each device of the tier's Cell, minus the space that
	// rewritten segments will free there.
	Takes []int64
	// Loads is the data to be rewritten, plus the room that is kept for its collectors.
	Loads []fit.Load
	// Grows says that some of the data gets larger.
	Grows bool
}

// Progress is the state of the accepted work.
type Progress struct {
	Left         uint64 // bytes that have not moved yet
	NeedsGarbage bool   // the work does not fit until garbage is collected
}

// workState holds the lowest remaining size seen for a tier's work, and the deadline until which writers
// wait for more progress.
type workState struct {
	left  uint64
	until time.Time
}

// SawWork records the progress of the work in a tier. Only a new minimum of the remaining bytes counts as
// progress, so that a writer's wait always ends.
func (c *Core) SawWork(now time.Time, tier layout.Tier, p Progress) {
	switch w := &c.work[tier]; {
	case w.left == 0: // The work is new, and may be held up from the start.
		*w = workState{left: p.Left, until: now.Add(reportTimeout)}
	case p.Left < w.left:
		*w = workState{left: p.Left, until: now.Add(unresponsiveAfter)}
	}
	if p.NeedsGarbage {
		c.scope(Scope{Tier: tier}).shortAt = now
	}
}

// workProceeds reports whether a limit keeps room for work that has lately made progress. The work releases
// its safety margins when it ends.
func (c *Core) workProceeds(now time.Time, l *Limit) bool {
	w := &c.work[l.Scope.Tier]
	return l.ForWork && w.left > 0 && now.Before(w.until)
}
