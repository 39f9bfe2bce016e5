package replica

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"strake/internal/errs"
)

func TestOnlyResponsesToLaterRequestsConfirmALeader(t *testing.T) {
	voters := configurationOf([]string{"a", "b", "c"})
	yes := &raft.AppendEntriesResponse{Term: 4, Success: true}
	p := newPeers()
	before := p.round()
	round := p.begin()
	if p.confirm("a", voters, round, 4) {
		t.Fatal("confirmed by nobody")
	}
	p.answered("b", time.Now(), before, 4, yes) // found in the socket after a pause
	if p.confirm("a", voters, round, 4) {
		t.Fatal("confirmed by an answer to a request that was sent before")
	}
	p.answered("b", time.Now(), round, 3, &raft.AppendEntriesResponse{Term: 3, Success: true})
	p.answered("c", time.Now(), round, 4, &raft.AppendEntriesResponse{Term: 5})
	if p.confirm("a", voters, round, 4) {
		t.Fatal("confirmed by another term's answer or by a refusal")
	}
	p.answered("b", time.Now(), round, 4, yes)
	if !p.confirm("a", voters, round, 4) {
		t.Fatal("not confirmed by a majority")
	}
}

func TestResponsesFromBeforeAServerWasAddedAgainAreIgnored(t *testing.T) {
	p := newPeers()
	old := time.Now()
	p.answered("b", old, 0, 4, &raft.AppendEntriesResponse{LastLog: 90})
	p.forget("b")
	p.answered("b", old, 0, 4, &raft.AppendEntriesResponse{LastLog: 90}) // a response from its previous incarnation
	if k, ok := p.of("b"); ok {
		t.Fatalf("known as %+v", k)
	}
}

// Callers that arrive during a round must not use its result, because it began before their calls.
// They must all share the next round.
func TestCallersShareRoundsThatBeginAfterThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const later = 5
		var q rounds
		var wg sync.WaitGroup
		defer wg.Wait()
		finish := make(chan struct{}) // each value lets one round finish
		defer close(finish)           // unblocks any remaining rounds if the test fails

		var started, returned atomic.Int32
		spawn := func(f func()) bool { wg.Go(f); return true }
		run := func() error {
			started.Add(1)
			<-finish
			return nil
		}
		call := func() {
			if err := q.join(t.Context(), spawn, run); err != nil {
				t.Errorf("join: %v", err)
			}
			returned.Add(1)
		}
		// expect checks the counters once every other goroutine has blocked or exited.
		expect := func(when string, wantStarted, wantReturned int32) {
			t.Helper()
			synctest.Wait()
			if s, r := started.Load(), returned.Load(); s != wantStarted || r != wantReturned {
				t.Fatalf("%s: %d rounds started and %d callers returned, want %d and %d",
					when, s, r, wantStarted, wantReturned)
			}
		}

		wg.Go(call)
		expect("after the first call", 1, 0)
		for range later {
			wg.Go(call)
		}
		expect("after the later calls", 1, 0)
		finish <- struct{}{}
		expect("after the first round", 2, 1)
		finish <- struct{}{}
		expect("after the second round", 2, 1+later)
	})
}

func TestALeaderWithoutAMajorityRefusesReads(t *testing.T) {
	bubble(t, func(t *testing.T) {
		members := group(t, 3)
		leader := leaderOf(t, members...)
		for _, m := range members {
			if m != leader {
				m.stop()
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		if err := leader.Read(ctx); err == nil {
			t.Fatal("it read")
		}
		eventually(t, "it knows that it does not lead", func() bool { return errs.KindOf(leader.Read(ctx)) == errs.NotLeader })
	})
}

func TestACommandThatCantBeAppliedStopsTheServer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newMember(t)
		m.start(m.addr)
		leaderOf(t, m).propose("a")
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			if err := <-m.fatal; errs.KindOf(err) != errs.Version {
				t.Errorf("fatal got %v", err)
			}
			cancel()
		}()
		if _, err := m.Propose(ctx, []byte(poison)); err == nil {
			t.Fatal("it was acknowledged")
		}
		if got := m.list.all(); len(got) != 1 {
			t.Fatalf("got %q", got)
		}
	})
}

func BenchmarkPropose(b *testing.B) {
	benchmark(b, func(m *member, ctx context.Context) error {
		_, err := m.Propose(ctx, []byte("a command of about the size that an allocation has: sixty-four bytes and some"))
		return err
	})
}

func BenchmarkRead(b *testing.B) {
	benchmark(b, func(m *member, ctx context.Context) error { return m.Read(ctx) })
}
