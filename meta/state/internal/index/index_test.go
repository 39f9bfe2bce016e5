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
