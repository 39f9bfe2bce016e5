package space

import (
	"fmt"

	"strake/internal/layout"
	"strake/meta/internal/wire"
	"strake/meta/state"
)

// Refusal returns why the writes of a volume's writer are being refused, or nil. byQuota means that
// the cell has the space.
func (g *Governor) Refusal(view *state.View, v *state.Volume) (byQuota bool, err error) {
	r, ok := g.reportOf(v)
	if !ok || r.fullSince.IsZero() || r.reclaimable > 0 {
		return false, nil
	}
	g.mu.Lock()
	l := refusing(g.limits(view, v), v)
	g.mu.Unlock()
	if l.free >= l.leastSegment(v.Geometry) {
		return false, nil
	}
	return l.scope.tenant != "", g.WithEmergencyHint(view, v.ID, g.refusal(view, l))
}

// Slowdown says how and why a volume's writes are slowed for lack of space, and what would help.
// text is empty if they are not.
func (g *Governor) Slowdown(view *state.View, v *state.Volume) (text, hint string) {
	r, ok := g.reportOf(v)
	if !ok || !r.waiting && r.writeLimit == 0 || g.store.Runtime.Now().Sub(r.at) > 2*reportAge {
		return "", ""
	}
	g.mu.Lock()
	l := tightest(g.limits(view, v))
	g.mu.Unlock()
	where, hint := "the cell", "for more speed, delete data or add devices"
	if l.scope.tenant != "" {
		where, hint = "the quota of tenant "+l.scope.tenant, "for more speed, delete data or have the quota raised"
	} else if l.pool.down > 0 {
		hint = "start the servers that are down; " + hint
	}
	how, why := "are slowed to "+layout.SizeText(uint64(r.writeLimit))+"/s", ""
	if r.waiting {
		how = "wait for space"
	}
	if r.reclaimable > 0 {
		why = ", and " + layout.SizeText(uint64(r.reclaimable)) + " of the volume's garbage is being collected"
	}
	return fmt.Sprintf("writes to %s %s: %s is nearly full%s", wire.Subject(view, v), how, where, why), hint
}
