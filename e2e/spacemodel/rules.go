package main

import (
	"fmt"
	"strings"
)

// rules are those that -off can disable. I1 to I5 are the invariants in internal/space/backpressure/doc.go.
// A narrow segment has fewer data shards than its volume's geometry.
type rules struct {
	reserve    bool // narrow segments stay out of the collectors' part of the reserve (I1)
	victim     bool // a collector begins a victim only with a segment that holds all of it (I3)
	failover   bool // few stripes are unflushed, and they take a narrow segment only all at once (I4)
	devices    bool // room is counted by device, and not as a sum
	reclaiming bool // a writer whose own collector can free nothing waits while space may be freed elsewhere
	stuck      bool // a collector that finds no room reports that it is stuck
	width      bool // a writer has several open segments only while room is ample (I5)
}

func rulesWithout(list string) (rules, error) {
	r := rules{true, true, true, true, true, true, true}
	byName := map[string]*bool{"reserve": &r.reserve, "victim": &r.victim, "failover": &r.failover,
		"devices": &r.devices, "reclaiming": &r.reclaiming, "stuck": &r.stuck, "width": &r.width}
	for name := range strings.FieldsFuncSeq(list, func(c rune) bool { return c == ',' }) {
		if byName[name] == nil {
			return r, fmt.Errorf("there is no rule %q", name)
		}
		*byName[name] = false
	}
	return r, nil
}
