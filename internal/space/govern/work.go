package govern

import (
	"time"

	"strake/internal/layout"
	"strake/internal/space/fit"
)

// A rewrite that makes data larger is accepted only if the whole headroom stays free beside it. These parts
// of the headroom then decide how far writes and the rewrite may go.
const (
	// KeptForRewrites is what writes leave free. Overwrites work in the rest.
	KeptForRewrites = 3.0 / 4
	// LeftByRewrites is what the collector leaves free. The difference holds the victim of its last round, and
	// what the map pages and relocations of other volumes take meanwhile.
	LeftByRewrites = 1.0 / 8
	// LastRound is what the last round needs: LeftByRewrites, plus one longest shard on each device for its
	// victim.
	LastRound = LeftByRewrites + 1.0/5
)

// Work is what the drains, rewrites and moves that were accepted need of a tier.
type Work struct {
	// Takes is what each device of the tier's Cell loses to shards that move, less what it frees of the
	// segments that are written again.
	Takes []int64
	// Loads is the data that is written again, with the room that is kept for its collectors.
	Loads []fit.Load
	// Grows says that some of the data gets larger.
	Grows bool
}

// Progress says how far the accepted work is.
type Progress struct {
	Left         uint64 // bytes that have not moved yet
	NeedsGarbage bool   // it does not fit until garbage is collected
}

// workState holds the lowest remaining size seen for a tier's work, and the deadline until which writers
// wait for more progress.
type workState struct {
	left  uint64
	until time.Time
}

// SawWork notes how far the work in a tier is. Only a new low counts as progress, so that a writer's
// wait always ends.
func (c *Core) SawWork(now time.Time, tier layout.Tier, p Progress) {
	switch w := &c.work[tier]; {
	case w.left == 0: // The work is new, and may be held up from the start.
		*w = workState{left: p.Left, until: now.Add(answerWithin)}
	case p.Left < w.left:
		*w = workState{left: p.Left, until: now.Add(unresponsiveAfter)}
	}
	if p.NeedsGarbage {
		c.scope(Scope{Tier: tier}).shortAt = now
	}
}

// workProceeds reports whether a limit keeps room for work that has lately made progress. That work gives
// its margins back when it ends.
func (c *Core) workProceeds(now time.Time, l *Limit) bool {
	w := &c.work[l.Scope.Tier]
	return l.ForWork && w.left > 0 && now.Before(w.until)
}
