package topology

import (
	"strings"

	"strake/internal/layout"
)

// Level is a depth of failure domains.
type Level int

// The levels, the widest first.
const (
	Zone Level = iota
	Rack
	Host
	Server
	// Levels is the number of levels.
	Levels = 4
)

// String returns the level's name in the singular.
func (l Level) String() string { return [Levels]string{"zone", "rack", "host", "server"}[l] }

// Counted formats a count of the level's domains, such as "2 racks".
func (l Level) Counted(n int) string { return layout.CountText(n, l.String(), l.String()+"s") }

// Place is where a device is.
type Place struct {
	Server layout.ServerID
	Path   string // the server's failure domain
}

// Domain returns the place's domain at a level, in which only one field is set. Its path is in the form of layout.CleanDomain.
// A path that is too short for the level is used in full, and all parts beyond the rack together name the host.
func (p Place) Domain(l Level) Place {
	p.Path = layout.CleanDomain(p.Path)
	if l == Server || p.Path == "" {
		return Place{Server: p.Server}
	}
	for end, slashes := 0, Level(0); l < Host && end < len(p.Path); end++ {
		if p.Path[end] != '/' {
			continue
		}
		if slashes == l {
			return Place{Path: p.Path[:end]}
		}
		slashes++
	}
	return Place{Path: p.Path}
}

// Tree numbers the domains of a list of places. Other functions name a place by its index in that list.
type Tree struct {
	// Of has the number of each place's domain, by level.
	Of [Levels][]int
	// Domains has each level's domains, by number.
	Domains [Levels][]Place

	depth int // the most parts of any path
}

// New returns the tree of some places.
func New(places []Place) *Tree {
	t := &Tree{}
	for l := range Level(Levels) {
		t.Of[l] = make([]int, len(places))
		numbers := map[Place]int{}
		for i, p := range places {
			if i > 0 && p == places[i-1] { // The devices of a server usually follow each other.
				t.Of[l][i] = t.Of[l][i-1]
				continue
			}
			domain := p.Domain(l)
			if _, known := numbers[domain]; !known {
				numbers[domain], t.Domains[l] = len(numbers), append(t.Domains[l], domain)
			}
			t.Of[l][i] = numbers[domain]
			t.depth = max(t.depth, 1+strings.Count(domain.Path, "/"))
		}
	}
	return t
}

// Named reports whether the operator has divided the cell at a level: there are several such domains, and they
// do not merely repeat another level. Servers are always named.
func (t *Tree) Named(l Level) bool {
	count := func(l Level) int { return len(t.Domains[l]) }
	switch l {
	case Zone:
		return count(Zone) > 1 && t.depth > 1
	case Rack:
		return count(Rack) > count(Zone) && t.depth > 2
	case Host:
		return count(Host) > 1 && count(Host) < count(Server)
	}
	return true
}

// Groups reports whether l is Zone or Rack, has several domains, and has a domain with several hosts.
// Only such a level needs a cap. Hosts have a rule of their own, in package placement.
func (t *Tree) Groups(l Level) bool {
	return l < Host && len(t.Domains[l]) > 1 && len(t.Domains[l]) < len(t.Domains[Host])
}

// Sharing counts the members that are in the same domain of a level as a place.
func (t *Tree) Sharing(l Level, members []int, place int) (n int) {
	for _, m := range members {
		if t.Of[l][m] == t.Of[l][place] {
			n++
		}
	}
	return n
}

// Most returns the largest number of the members that are in one domain of a level.
func (t *Tree) Most(l Level, members []int) (most int) {
	for i, m := range members {
		most = max(most, t.Sharing(l, members[i:], m))
	}
	return most
}
