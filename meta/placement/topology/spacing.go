package topology

import (
	"slices"

	"strake/internal/layout"
)

// Spacing says how far apart the shards of a segment are: no two share a domain of the level Apart, and at most Most
// share one of the level Capped. With a Most of 0, there is no cap.
type Spacing struct {
	Apart  Level
	Capped Level
	Most   int
}

// Widest returns the spacing with which a segment on usable places survives the loss of a zone, or else of a rack.
// It returns false if there is none, or if the cell has no such groups.
func (t *Tree) Widest(g layout.Geometry, usable []bool) (Spacing, bool) {
	for capped := range Host {
		for apart := capped; apart <= Server && t.Groups(capped); apart++ {
			if s := (Spacing{Apart: apart, Capped: capped, Most: int(g.M)}); t.Room(s, usable) >= g.Shards() {
				return s, true
			}
		}
	}
	return Spacing{}, false
}

// Room returns how many shards of one segment the usable places can take with a spacing that has a cap.
func (t *Tree) Room(s Spacing, usable []bool) (shards int) {
	taken, inGroup := make([]bool, len(t.Domains[s.Apart])), make([]int, len(t.Domains[s.Capped]))
	for i, ok := range usable {
		own, group := t.Of[s.Apart][i], t.Of[s.Capped][i]
		if ok && !taken[own] && inGroup[group] < s.Most {
			taken[own] = true
			inGroup[group]++
			shards++
		}
	}
	return shards
}

// Goal is the spacing that stored segments should be moved to.
type Goal struct {
	Spacing
	// Needed has the numbers of the Unmatched servers. Their shards must stay.
	Needed []int
}

// Goal is like Widest, but takes the free bytes of each place. A place with 0 free bytes is unusable. It
// returns false if the cap would leave free space that no segment of this width could use.
func (t *Tree) Goal(g layout.Geometry, free []uint64) (Goal, bool) {
	usable, ofServer := make([]bool, len(free)), make([]uint64, len(t.Domains[Server]))
	for i, bytes := range free {
		usable[i] = bytes > 0
		ofServer[t.Of[Server][i]] += bytes
	}
	spacing, ok := t.Widest(g, usable)
	if !ok {
		return Goal{}, false
	}
	goal := Goal{spacing, Unmatched(ofServer, g.Shards())}
	var places []int
	for _, server := range goal.Needed {
		places = append(places, slices.Index(t.Of[Server], server))
	}
	return goal, t.Most(spacing.Capped, places) <= spacing.Most
}
