package index

import (
	"math/rand"
	"slices"
	"testing"
)

func TestAnIndexIsAnOrderedSetOfPairs(t *testing.T) {
	rnd := rand.New(rand.NewSource(1))
	x, want := New(), map[[2]uint64]bool{}
	var old Set
	var oldWant []uint64
	list := func(x Set, owner, after uint64) (out []uint64) {
		x.Ascend(owner, after, func(m uint64) bool { out = append(out, m); return true })
		return out
	}
	for i := range 60000 {
		owner, member := uint64(rnd.Intn(3)), uint64(1+rnd.Intn(9000))
		if rnd.Intn(3) > 0 != (i > 30000) { // grows until runs split, then shrinks
			x.Add(owner, member)
			want[[2]uint64{owner, member}] = true
		} else {
			x.Remove(owner, member)
			delete(want, [2]uint64{owner, member})
		}
		if i == 20000 {
			old, oldWant = x.Copy(), list(x, 1, 0)
		}
		if i%5000 != 0 {
			continue
		}
		for owner := range uint64(3) {
			after := uint64(rnd.Intn(9000))
			var members []uint64
			for p := range want {
				if p[0] == owner && p[1] > after {
					members = append(members, p[1])
				}
			}
			slices.Sort(members)
			if got := list(x, owner, after); !slices.Equal(got, members) {
				t.Fatalf("step %d owner %d after %d: %d members, want %d", i, owner, after, len(got), len(members))
			}
			if got := x.Count(owner); got != len(list(x, owner, 0)) {
				t.Fatalf("step %d: owner %d counts %d members", i, owner, got)
			}
			if x.Owns(owner) != (len(list(x, owner, 0)) > 0) {
				t.Fatalf("step %d: owns(%d) is wrong", i, owner)
			}
		}
	}
	if got := list(old, 1, 0); !slices.Equal(got, oldWant) {
		t.Errorf("a copy changed with the index: %d members, had %d", len(got), len(oldWant))
	}
}

func TestSetsAreEqualWhateverTheOrderOfAdding(t *testing.T) {
	rnd := rand.New(rand.NewSource(1))
	members := []uint64{^uint64(0)}
	for range 3000 {
		members = append(members, 1+rnd.Uint64()>>(1+rnd.Intn(63)))
	}
	build := func() Set {
		x := New()
		for _, m := range members {
			x.Add(m%2, m)
		}
		return x
	}
	shuffled := build()
	slices.Sort(members)
	ascending := build()
	slices.Reverse(members)
	descending := build()
	if !shuffled.Equal(ascending) || !descending.Equal(shuffled) {
		t.Fatal("equal sets differ")
	}
	for _, m := range []uint64{members[0], members[1500], members[3000]} {
		less := ascending.Copy()
		if less.Remove(m%2, m); less.Equal(shuffled) || shuffled.Equal(less) {
			t.Errorf("a set without %d equals one with it", m)
		}
	}
}

// In a large cell a device has a shard of one segment in a thousand.
func TestSparseMembersShareRuns(t *testing.T) {
	x := New()
	for i := range uint64(5000) {
		x.Add(1, 1+i*1200)
	}
	if runs := x.runs.Len(); runs > 100 {
		t.Errorf("5000 members take %d runs", runs)
	}
}

func TestALoaderBuildsTheSameSet(t *testing.T) {
	rnd := rand.New(rand.NewSource(1))
	added, loaded := New(), New()
	loader := loaded.Loader()
	for i, member := 0, uint64(1); i < 20000; i++ {
		owner := uint64(rnd.Intn(1 + rnd.Intn(30)))
		member += uint64(rnd.Intn(40)) // sometimes a repeat
		added.Add(owner, member)
		loader.Add(owner, member)
	}
	if loader.Flush(); !loaded.Equal(added) {
		t.Fatal("the loaded set differs")
	}
	for range 20000 {
		owner, member := uint64(rnd.Intn(30)), uint64(1+rnd.Intn(400000))
		for _, x := range []Set{added, loaded} {
			x.Add(owner, member)
			x.Remove(owner, x.First(owner))
		}
	}
	if !loaded.Equal(added) {
		t.Error("the sets differ after the same changes")
	}
}

func TestASplitHasTheSamePairsAsASet(t *testing.T) {
	type ordered interface {
		Ascend(owner, after uint64, fn func(uint64) bool)
	}
	list := func(x ordered, owner, after uint64, most int) (out []uint64) {
		x.Ascend(owner, after, func(m uint64) bool { out = append(out, m); return len(out) < most })
		return out
	}
	rnd := rand.New(rand.NewSource(1))
	x, want := NewSplit(), New()
	old, oldWant := x.Copy(), want.Copy()
	for i := range 40000 {
		owner, newest := uint64(rnd.Intn(4)), uint64(1+i/2)
		member := newest - min(newest-1, uint64(rnd.Intn(1<<rnd.Intn(15))))
		switch n := rnd.Intn(10); {
		case n < 7:
			x.Add(owner, member)
			want.Add(owner, member)
		case n < 9 || i%50 != 0:
			x.Remove(owner, member)
			want.Remove(owner, member)
		default: // all that are above it
			for _, m := range list(want, owner, member, 1<<30) {
				x.Remove(owner, m)
				want.Remove(owner, m)
			}
		}
		if most := 1 + rnd.Intn(200); !slices.Equal(list(x, owner, member-1, most), list(want, owner, member-1, most)) || x.Owns(owner) != want.Owns(owner) {
			t.Fatalf("step %d: owner %d differs from member %d on", i, owner, member)
		}
		if i%1000 == 999 {
			if !x.joined().Equal(want) || !old.joined().Equal(oldWant) || x.Equal(old) || !x.Equal(x.Copy()) {
				t.Fatalf("step %d: the set or its copy is wrong", i)
			}
			old, oldWant = x.Copy(), want.Copy()
		}
	}
	if newest, all := x.newest.runs.Len(), x.older.runs.Len(); newest > 12 || all < 5*newest {
		t.Errorf("%d of %d runs are in the small tree", newest, all)
	}
}
