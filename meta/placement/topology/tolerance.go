package topology

import (
	"slices"
	"strings"

	"strake/internal/layout"
)

// Tolerance holds, for each level, the number of arbitrary domains that may be lost at once.
type Tolerance [Levels]int

// Tolerance returns the failures that a set of members survives, if it can afford to lose spare members.
func (t *Tree) Tolerance(members []int, spare int) (tolerance Tolerance) {
	for l := range Level(Levels) {
		sizes := make([]int, 0, layout.MaxData+layout.MaxParity)
		for i, m := range members {
			if t.Sharing(l, members[:i], m) == 0 {
				sizes = append(sizes, t.Sharing(l, members[i:], m))
			}
		}
		slices.Sort(sizes)
		left := spare
		for _, size := range slices.Backward(sizes) {
			left -= size
			if left < 0 {
				break
			}
			tolerance[l]++
		}
	}
	return tolerance
}

// Least returns the failures that both a and b tolerate.
func (a Tolerance) Least(b Tolerance) Tolerance {
	for l := range a {
		a[l] = min(a[l], b[l])
	}
	return a
}

// Tolerance returns the failures that every segment with this spacing and m parity shards survives.
func (s Spacing) Tolerance(m int) (tolerance Tolerance) {
	for l := range Level(Levels) {
		if l >= s.Apart {
			tolerance[l] = m
		} else if s.Caps(l) {
			tolerance[l] = m / s.Most
		}
	}
	return tolerance
}

// ByName returns the tolerance of each named level.
func (t *Tree) ByName(tolerance Tolerance) map[string]uint32 {
	named := map[string]uint32{}
	for l := range Level(Levels) {
		if t.Named(l) {
			named[l.String()] = uint32(tolerance[l])
		}
	}
	return named
}

// Describe says what may be lost, such as "any 1 rack, or any 2 servers". It leaves out a level
// that follows from a wider one.
func (t *Tree) Describe(tolerance Tolerance) string {
	var parts []string
	implied := 0
	for l, n := range tolerance {
		if t.Named(Level(l)) && n > implied {
			parts, implied = append(parts, "any "+Level(l).Counted(n)), n
		}
	}
	if len(parts) == 0 {
		return "no server"
	}
	return strings.Join(parts, ", or ")
}
