package lapse

import (
	"slices"
	"testing"

	"strake/files"
	"strake/files/locks"
)

func TestATableThatRunsOutOfRoomForgetsTheOldestProofs(t *testing.T) {
	held := locks.Whole(locks.Flock, 1, false)
	for _, each := range []int{1, files.MaxLocks} {
		var table Table
		for id := range files.Session(min(maxSessions, maxLocks/each) + 1) {
			table.Add(id+1, []File{{Inode: 2, Held: slices.Repeat(locks.Set{held}, each)}}, 0)
		}
		if first, second := table.Proves(1, 2, "", held), table.Proves(2, 2, "", held); first || !second {
			t.Errorf("with %d locks each, the first two sessions' proofs are %v and %v", each, first, second)
		}
	}
}

func TestAConflictCountsAfterAnyNumberOfOtherLocks(t *testing.T) {
	nth := func(n uint64) locks.Lock { return locks.Lock{Kind: locks.Range, Exclusive: true, First: n, Last: n} }
	var table Table
	table.Add(1, []File{{Inode: 2, Held: locks.Set{locks.Whole(locks.Delegation, 0, true)}}}, 0)
	for n := range uint64(2 * maxLater) {
		table.Granted(2, nth(n))
		if table.Proves(1, 2, "", nth(n)) {
			t.Fatalf("lock %d can be reclaimed", n)
		}
	}
}

func TestALockThatTheSessionDidNotHaveIsNotProved(t *testing.T) {
	var table Table
	table.Add(1, []File{{Inode: 2, Held: locks.Set{locks.Whole(locks.Flock, 1, false)}}}, 0)
	for _, l := range []locks.Lock{locks.Whole(locks.Flock, 1, true), locks.Whole(locks.Flock, 2, false)} {
		if table.Proves(1, 2, "", l) {
			t.Errorf("%+v can be reclaimed", l)
		}
	}
}
