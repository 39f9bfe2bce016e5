package rendezvous

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"strake/client"
	"strake/e2e/inprocess"
	"strake/internal/errs"
	"strake/internal/network/memnet"
)

var ranks = flag.Int("ranks", 8, "the size of the group in TestRanksPassBarriersTogether")

type work = func(context.Context, *Group) error

// site is a real cell on fake time.
type site struct {
	*testing.T
	cell *inprocess.Cell
}

// onSite runs a test, and checks that it leaves exactly the volumes that no group has created.
func onSite(t *testing.T, test func(site)) {
	synctest.Test(t, func(t *testing.T) {
		s := site{t, inprocess.Start(t, inprocess.Options{Network: memnet.New(), Chunkds: 3, Direct: true})}
		admin := s.cell.Dial()
		s.cell.WaitUp(admin, 3)
		const bystander = "strake-bench.a.results"
		if _, err := admin.CreateVolume(t.Context(), bystander, client.VolumeOptions{Size: 4096}); err != nil {
			t.Fatal(err)
		}
		test(s)
		left, err := admin.Volumes(t.Context(), "", false)
		if err != nil || len(left) != 1 || left[0].Name != bystander {
			t.Errorf("the cell has %+v (%v), want only %s", left, err, bystander)
		}
	})
}

func (s site) members(name, job string, size int) (list []Config) {
	for rank := range size {
		list = append(list, Config{Place: Place{Rank: rank, Size: size, Job: job}, Name: name, Host: fmt.Sprint("host", rank), Wait: 15 * time.Second, Logf: s.Logf})
	}
	return list
}

// run runs each member with a connection of its own, and returns their errors.
func (s site) run(ctx context.Context, members []Config, w work) []error {
	results := make([]error, len(members))
	var all sync.WaitGroup
	for i, c := range members {
		cell := s.cell.Dial()
		all.Go(func() { results[i] = Run(ctx, cell, c, w) })
	}
	all.Wait()
	return results
}

func (s site) want(results []error, kind errs.Kind, text string) {
	s.Helper()
	for i, err := range results {
		if errs.KindOf(err) != kind || !strings.Contains(fmt.Sprint(err), text) {
			s.Errorf("member %d: got %v (%v), want %v with %q", i, err, errs.KindOf(err), kind, text)
		}
	}
}

// store creates a volume with a tag on each rank.
func store(ctx context.Context, g *Group) error {
	name := g.DataVolume(g.Rank, 0)
	if _, err := g.cell.CreateVolume(ctx, name, client.VolumeOptions{Size: 4096}); err != nil {
		return err
	}
	if _, err := g.cell.CreateTags(ctx, name+"@tag"); err != nil {
		return err
	}
	_, err := g.Barrier(ctx)
	return err
}

// storeThen returns work in which one rank acts, while the others work until they are interrupted.
func storeThen(rank int, act work) work {
	return func(ctx context.Context, g *Group) error {
		if err := store(ctx, g); err != nil {
			return err
		}
		if g.Rank == rank {
			return act(ctx, g)
		}
		<-ctx.Done()
		return ctx.Err()
	}
}

func die(_ context.Context, g *Group) error {
	g.cell.Abandon()
	return errs.Closed
}

func TestRanksPassBarriersTogether(t *testing.T) {
	type passage struct {
		Rank                    int
		Arrived, Closed, Passed time.Time
	}
	onSite(t, func(s site) {
		var got []passage
		s.want(s.run(s.Context(), s.members("a", "1", *ranks), func(ctx context.Context, g *Group) error {
			time.Sleep(time.Duration(g.Rank%100) * 7 * time.Millisecond)
			arrived := time.Now()
			closed, err := g.Barrier(ctx)
			if err != nil {
				return err
			}
			all, err := Gather(ctx, g, passage{g.Rank, arrived, closed, time.Now()})
			if g.Rank == 0 {
				got = all
			}
			return err
		}), errs.OK, "")
		if len(got) != *ranks {
			s.Fatalf("rank 0 got %d messages", len(got))
		}
		first := slices.MinFunc(got, func(a, b passage) int { return a.Passed.Compare(b.Passed) }).Passed
		limit := max(10*time.Millisecond, time.Duration(*ranks)*100*time.Microsecond)
		for rank, p := range got {
			if p.Rank != rank || p.Arrived.After(first) || p.Closed.After(first) || p.Passed.Sub(p.Closed) > limit {
				s.Errorf("rank %d: %+v, where the first passed at %v", rank, p, first)
			}
		}
	})
}

func TestAllNameARankThatNeverComes(t *testing.T) {
	for _, rank := range []int{0, 2} {
		onSite(t, func(s site) {
			s.want(s.run(s.Context(), slices.Delete(s.members("a", "1", 3), rank, rank+1), store), errs.Deadline, fmt.Sprint("lacks rank ", rank))
		})
	}
}

func TestAllLearnWhyARankFailed(t *testing.T) {
	fail := func(context.Context, *Group) error { return errs.New(errs.Corrupt, "read", "wrong bytes") }
	for _, rank := range []int{0, 2} {
		onSite(t, func(s site) {
			s.want(s.run(s.Context(), s.members("a", "1", 3), storeThen(rank, fail)), errs.Corrupt, fmt.Sprintf("on host%d: read: wrong bytes", rank))
		})
	}
}

func TestSurvivorsCleanUpAfterADeadRank(t *testing.T) {
	for _, rank := range []int{0, 2} {
		onSite(t, func(s site) {
			results := s.run(s.Context(), s.members("a", "1", 3), storeThen(rank, die))
			s.want(slices.Delete(results, rank, rank+1), errs.Unavailable, fmt.Sprintf("on host%d has died", rank))
		})
	}
}

func TestARankThatLeavesBeforeAllHaveComeEndsTheGroup(t *testing.T) {
	onSite(t, func(s site) {
		members := s.members("a", "1", 3)
		ctx, cancel := context.WithCancel(s.Context())
		time.AfterFunc(3*time.Second, cancel)
		var other sync.WaitGroup
		other.Go(func() { s.run(ctx, members[1:2], store) })
		s.want(s.run(s.Context(), members[:1], store), errs.Canceled, "rank 1 on host1 was interrupted")
		other.Wait()
	})
}

func TestARerunOrCleanRemovesWhatAKilledJobLeft(t *testing.T) {
	killed := func(ctx context.Context, g *Group) error {
		defer g.cell.Abandon()
		return store(ctx, g)
	}
	onSite(t, func(s site) {
		s.run(s.Context(), s.members("a", "", 3), killed)
		s.want(s.run(s.Context(), s.members("a", "", 2), store), errs.OK, "")
		s.run(s.Context(), s.members("a", "", 3), killed)
		if n, err := Clean(s.Context(), s.cell.Dial(), "a", s.Logf); n != 7 || err != nil {
			s.Errorf("removed %d volumes (%v), want 7", n, err)
		}
	})
}

func TestARerunDoesNotStayWithAKilledRankZeroThatWasWaiting(t *testing.T) {
	onSite(t, func(s site) {
		members, cell := s.members("a", "", 3), s.cell.Dial()
		time.AfterFunc(3*time.Second, cell.Abandon)
		_ = Run(s.Context(), cell, members[0], store) // A killed process reports nothing.
		s.want(s.run(s.Context(), members, store), errs.OK, "")
	})
}

func TestARankZeroThatDiesWhileItWaitsIsNamed(t *testing.T) {
	onSite(t, func(s site) {
		members, cell := s.members("a", "", 3), s.cell.Dial()
		time.AfterFunc(3*time.Second, cell.Abandon)
		go Run(s.Context(), cell, members[0], store)
		s.want(s.run(s.Context(), members[1:2], store), errs.Unavailable, "on host0 has died")
	})
}

func TestASecondJobNeedsAnotherName(t *testing.T) {
	onSite(t, func(s site) {
		s.want(s.run(s.Context(), s.members("a", "1", 2), func(ctx context.Context, g *Group) error {
			if g.Rank == 1 {
				s.want(s.run(ctx, s.members("a", "1", 2), store), errs.Busy, "already running")
				s.want(s.run(ctx, s.members("a", "2", 2)[1:], store), errs.Busy, `belongs to job "1"`)
				s.want(s.run(ctx, s.members("a", "1", 3)[2:], store), errs.Busy, "has --nodes 2")
				_, err := Clean(ctx, s.cell.Dial(), "a", s.Logf)
				s.want([]error{err}, errs.Busy, "already running")
				s.want(s.run(ctx, s.members("b", "2", 2), store), errs.OK, "")
			}
			return store(ctx, g)
		}), errs.OK, "")
	})
}
