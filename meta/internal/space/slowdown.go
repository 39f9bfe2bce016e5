package space

import (
	"fmt"

	"strake/internal/layout"
	"strake/meta/state"
)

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
	where, hint := "the cell has", "for more speed, delete data or add devices"
	if l.scope.tenant != "" {
		where, hint = "the quota of tenant "+l.scope.tenant+" leaves", "for more speed, delete data or have the quota raised"
	}
	how := "are slowed to " + layout.SizeText(uint64(r.writeLimit)) + "/s"
	if r.waiting {
		how = "wait for space"
	}
	return fmt.Sprintf("writes to volume %s %s: %s room for %s, and %s of its garbage is being collected",
		v.FullName(), how, where, layout.SizeText(uint64(max(l.room, 0))), layout.SizeText(uint64(r.reclaimable))), hint
}
