package route

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"strake/proto/peertree"
)

// listOf returns what the leader sends to one of the members, which are in the order of their ranks.
func listOf(members []peertree.Member, rank int) peertree.List {
	ranked := func(rank int) peertree.Member {
		m := members[rank]
		m.Rank = rank
		return m
	}
	list := peertree.List{Self: ranked(rank)}
	for _, upstream := range peertree.Upstream(rank) {
		list.Upstream = append(list.Upstream, ranked(upstream))
	}
	return list
}

// crowd returns members whose addresses are their ranks.
func crowd(n int) (members []peertree.Member) {
	for i := range n {
		members = append(members, peertree.Member{Address: strconv.Itoa(i), Ticket: peertree.Ticket(i + 1)})
	}
	return members
}

func number(s Source) int {
	n, _ := strconv.Atoi(s.Address)
	return n
}

func eachSeed(t *testing.T, seeds int, check func(t *testing.T, rnd *rand.Rand)) {
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { check(t, rand.New(rand.NewPCG(seed, 0))) })
	}
}

func TestAnAgentWithoutPeersReadsTheCellAtOnce(t *testing.T) {
	for _, list := range []peertree.List{{}, listOf(crowd(9), 0), {Self: peertree.Member{Rank: 7}}} {
		if got := Sources(3, list); !slices.Equal(got, []Source{{}}) {
			t.Errorf("%+v: got %v", list, got)
		}
	}
}

func TestRoutesAreShortAndEndAtTheCell(t *testing.T) {
	members := crowd(5000)
	for rank := range members {
		list := listOf(members, rank)
		if len(list.Upstream) > peertree.MaxUpstream {
			t.Fatalf("rank %d has a list of %d", rank, len(list.Upstream))
		}
		for leaf := range uint64(Width) {
			sources := Sources(leaf, list)
			if slices.IndexFunc(sources, Source.IsCell) != len(sources)-1 || len(sources) > 5 || rank > 0 && len(sources) == 1 {
				t.Fatalf("rank %d, leaf %d: %v", rank, leaf, sources)
			}
		}
	}
}

func TestTheLoadIsEvenAndTheTreesAreShallow(t *testing.T) {
	eachSeed(t, 20, func(t *testing.T, rnd *rand.Rand) {
		members, first := crowd(1+rnd.IntN(1000)), rnd.Uint64N(1<<20)
		sent, fromCell := make([]int, len(members)), 0
		for leaf := first; leaf < first+Width; leaf++ {
			depth := make([]int, len(members))
			for rank := range members {
				if parent := Sources(leaf, listOf(members, rank))[0]; parent.IsCell() {
					fromCell++
				} else {
					sent[number(parent)]++
					depth[rank] = depth[number(parent)] + 1
				}
			}
			if deepest := slices.Max(depth); deepest > 32 {
				t.Errorf("leaf %d passes through %d of %d agents", leaf, deepest, len(members))
			}
		}
		if fromCell != Width || slices.Max(sent) > Width+1 {
			t.Errorf("of %d leaves, the cell sends %d and one of %d agents %d", Width, fromCell, len(members), slices.Max(sent))
		}
	})
}

// Agents join, restart and complete, and each keeps the list of a random moment.
func TestDifferingListsMakeNoCycle(t *testing.T) {
	eachSeed(t, 100, func(t *testing.T, rnd *rand.Rand) {
		var members []peertree.Member
		lists := map[string]peertree.List{}
		for ticket := range peertree.Ticket(200) {
			joiner := peertree.Member{Address: strconv.Itoa(rnd.IntN(40)), Ticket: ticket + 1, Complete: rnd.IntN(8) == 0}
			members = slices.DeleteFunc(members, func(m peertree.Member) bool { return m.Address == joiner.Address })
			at := len(members)
			if joiner.Complete {
				at = 0
			}
			members = slices.Insert(members, at, joiner)
			renewer := rnd.IntN(len(members))
			lists[joiner.Address], lists[members[renewer].Address] = listOf(members, at), listOf(members, renewer)
		}
		leaf, onPath, done := rnd.Uint64(), map[string]bool{}, map[string]bool{}
		var follow func(agent string)
		follow = func(agent string) {
			if onPath[agent] {
				t.Fatalf("agent %s waits for itself", agent)
			}
			if done[agent] {
				return
			}
			onPath[agent] = true
			for _, s := range Sources(leaf, lists[agent]) {
				if !s.IsCell() && MayWait(lists[s.Address].Self.Ticket, lists[agent].Self.Ticket) {
					follow(s.Address)
				}
			}
			onPath[agent], done[agent] = false, true
		}
		for _, m := range members {
			follow(m.Address)
		}
	})
}

// failure is how a failed peer treats its callers.
type failure int

const (
	refuses      failure = iota // or lies: the caller moves on at once
	unresponsive                // from the start
	stalls                      // in the transfers that had begun, and is unresponsive afterwards
	failures
)

// follow has every healthy agent follow its route. It returns when each begins to receive a leaf, and when the cell's
// readers begin.
func follow(members []peertree.Member, leaf uint64, how failure, failed func(rank int) bool) (receives, cellReads []time.Duration) {
	receives = make([]time.Duration, len(members))
	for rank := range members {
		if failed(rank) {
			continue
		}
		var now time.Duration
	route:
		for i, s := range Sources(leaf, listOf(members, rank)) {
			switch peer := number(s); {
			case s.IsCell():
				now += s.Wait
				cellReads = append(cellReads, now)
			case failed(peer) && how == refuses:
			case failed(peer) && (how == unresponsive || i > 0):
				now += AnswerWithin
			case failed(peer) || receives[peer] >= now+s.Wait:
				now += s.Wait
			default:
				now = max(now, receives[peer])
				break route
			}
		}
		receives[rank] = now
	}
	return receives, cellReads
}

func TestADeadRackOrALiarSendsAtMostOneMoreAgentToTheCell(t *testing.T) {
	eachSeed(t, 200, func(t *testing.T, rnd *rand.Rand) {
		members := crowd(2 + rnd.IntN(1<<(2+rnd.IntN(9))))
		first, count := rnd.IntN(len(members))>>rnd.IntN(10), 1+rnd.IntN(64)>>rnd.IntN(7)
		for how := range failures {
			receives, cellReads := follow(members, rnd.Uint64(), how, func(rank int) bool { return rank >= first && rank < first+count })
			if len(cellReads) > 1+min(first, 1) || slices.Max(receives) > 20*time.Second {
				t.Errorf("%d of %d agents from rank %d fail in way %d: %d read the cell, and the last waits for %v",
					count, len(members), first, how, len(cellReads), slices.Max(receives))
			}
		}
	})
}

func TestScatteredFailuresSendFewAgentsToTheCell(t *testing.T) {
	eachSeed(t, 20, func(t *testing.T, rnd *rand.Rand) {
		members, order := crowd(1000), rnd.Perm(1000)
		_, cellReads := follow(members, rnd.Uint64(), failure(rnd.IntN(int(failures))), func(rank int) bool { return order[rank] < 50 })
		if len(cellReads) > 2 {
			t.Errorf("%d agents read the cell", len(cellReads))
		}
	})
}

func TestAgentsThatReachNoPeerTurnToTheCellOneAfterAnother(t *testing.T) {
	members, previous := crowd(1000), -time.Second
	for rank := range members {
		sources := Sources(0, listOf(members, rank))
		delay := sources[len(sources)-1].Wait
		if delay < previous+cellDelayStep || delay > maxCellDelay {
			t.Fatalf("rank %d waits for %v, and its predecessor for %v", rank, delay, previous)
		}
		previous = delay
	}
}
