package topology

import "strake/internal/layout"

// Spacing says how far apart the shards of a segment are: no two share a domain of the level Apart, and at most Most
// share one of the level Capped. With a Most of 0, there is no cap.
type Spacing struct {
	Apart  Level
	Capped Level
	Most   int
}

// Caps reports whether the spacing limits the shards in each domain of a level to Most.
func (s Spacing) Caps(l Level) bool { return s.Most > 0 && l >= s.Capped }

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

// Best returns the spacing that stored segments are moved to. It is that of Widest, or else the one with which a
// segment survives the loss of a host, or else distinct servers.
func (t *Tree) Best(g layout.Geometry, usable []bool) Spacing {
	for capped := range Server {
		for apart := capped; apart <= Server; apart++ {
			if s := (Spacing{Apart: apart, Capped: capped, Most: int(g.M)}); t.Room(s, usable) >= g.Shards() {
				return s
			}
		}
	}
	return Spacing{Apart: Server}
}
