package locks

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// TestASetIsLikeAModeForEachByte compares a set with the plainest record of two owners' locks.
func TestASetIsLikeAModeForEachByte(t *testing.T) {
	const none, shared, exclusive, length = 0, 1, 2, 12
	random := rand.New(rand.NewPCG(1, 2))
	var set Set
	var modes [2][length]int
	for range 20_000 {
		owner, mode, first := random.IntN(2), random.IntN(3), random.IntN(length)
		last := first + random.IntN(length-first)
		l := Lock{Kind: Range, Owner: uint64(owner), Exclusive: mode == exclusive, First: uint64(first), Last: uint64(last)}
		own, others := modes[owner][first:last+1], modes[1-owner][first:last+1]
		before := slices.Clone(set)
		next := set.Without(l)
		if mode != none {
			if got, want := set.Covers(l), slices.Min(own) >= mode; got != want {
				t.Fatalf("%v covers %v: got %t", set, l, got)
			}
			_, conflicts := Conflict(slices.Values(set), l)
			if want := slices.Max(others) != none && max(mode, slices.Max(others)) == exclusive; conflicts != want {
				t.Fatalf("%v conflicts with %v: got %t", set, l, conflicts)
			}
			if conflicts {
				continue
			}
			next = set.With(l)
		}
		if !slices.Equal(set, before) {
			t.Fatalf("%v has changed to %v", before, set)
		}
		set = next
		for i := range own {
			own[i] = mode
		}
		runs := 0
		for _, bytes := range modes {
			runs += len(slices.DeleteFunc(slices.Compact(bytes[:]), func(mode int) bool { return mode == none }))
		}
		if len(set) != runs {
			t.Fatalf("%v is not the fewest locks for %v", set, modes)
		}
	}
}

func TestEachKindConflictsByItsOwnRule(t *testing.T) {
	here := func(kind Kind, exclusive bool) Lock { return Whole(kind, 1, exclusive).In(1) }
	beside := func(kind Kind, exclusive bool) Lock { return Whole(kind, 2, exclusive).In(1) }
	elsewhere := func(kind Kind, exclusive bool) Lock { return Whole(kind, 1, exclusive).In(2) }
	for _, c := range []struct {
		a, b Lock
		want bool
	}{
		{here(Flock, true), beside(Flock, false), true},
		{here(Flock, true), elsewhere(Flock, true), true},
		{here(Flock, true), elsewhere(Range, true), false},
		{here(OneNode, true), beside(OneNode, true), false},
		{here(OneNode, true), elsewhere(OneNode, true), true},
		{here(Group, true), elsewhere(Group, true), false},
		{here(Group, true), beside(Group, false), true},
		{here(Delegation, true), beside(Range, true), false},
		{here(Delegation, true), elsewhere(Range, false), true},
		{here(Delegation, true), elsewhere(Write, true), false},
		{here(Write, true), elsewhere(Write, true), true},
	} {
		if c.a.Conflicts(c.b) != c.want || c.b.Conflicts(c.a) != c.want {
			t.Errorf("%+v and %+v: want %t", c.a, c.b, c.want)
		}
	}
}
