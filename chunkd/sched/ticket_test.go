package sched_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"strake/chunkd/sched"
	"strake/chunkd/sched/mclock"
	"strake/internal/errs"
	"strake/internal/layout"
)

// withEachScheduler runs a test on fake time against both schedulers, each with one slot and room
// for two waiters.
func withEachScheduler(t *testing.T, test func(*testing.T, sched.Scheduler)) {
	for name, create := range map[string]func() sched.Scheduler{
		"fifo": func() sched.Scheduler { return sched.NewFIFO(1, 2) },
		"qos":  func() sched.Scheduler { return sched.NewQoS(mclock.Options{MaxWidth: 1, Depth: 2}) },
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, create()) }) })
	}
}

var bulkRead = sched.Tag{Class: layout.ClassTraining, Bytes: 4096}

// ticketLog records which tickets were started and which were refused.
type ticketLog struct {
	tickets []*sched.Ticket
	started []int
	refused map[int]errs.Kind
}

func newTicketLog(n int) *ticketLog {
	l := &ticketLog{refused: map[int]errs.Kind{}}
	for i := range n {
		l.tickets = append(l.tickets, &sched.Ticket{Tag: bulkRead, Ready: func(err error) {
			if err != nil {
				l.refused[i] = errs.KindOf(err)
				return
			}
			l.started = append(l.started, i)
		}})
	}
	return l
}

func (l *ticketLog) wantStarted(t *testing.T, want ...int) {
	t.Helper()
	if !slices.Equal(l.started, want) {
		t.Fatalf("started %v, want %v", l.started, want)
	}
}

func TestTicketsStartInOrderWithinTheBounds(t *testing.T) {
	withEachScheduler(t, func(t *testing.T, s sched.Scheduler) {
		l := newTicketLog(4)
		s.Submit(l.tickets...)
		l.wantStarted(t, 0)
		if len(l.refused) != 1 || l.refused[3] != errs.Overloaded {
			t.Fatalf("refused %v, want the fourth as overloaded", l.refused)
		}
		if s.Cancel(l.tickets[0]) || !s.Cancel(l.tickets[1]) {
			t.Fatal("Cancel must withdraw a queued ticket and no other")
		}
		s.Finish(l.tickets[0])
		l.wantStarted(t, 0, 2)
		if got := l.tickets[0].State.Load; got != 1 {
			t.Errorf("load %d after the first finished, want 1", got)
		}
	})
}

func TestLateTicketIsRefusedAndTakesNoSlot(t *testing.T) {
	withEachScheduler(t, func(t *testing.T, s sched.Scheduler) {
		l := newTicketLog(3)
		l.tickets[1].Tag.Deadline = time.Now().Add(time.Second)
		s.Submit(l.tickets...)
		time.Sleep(2 * time.Second)
		s.Finish(l.tickets[0])
		l.wantStarted(t, 0, 2)
		if l.refused[1] != errs.Deadline {
			t.Errorf("refused %v, want the second for its deadline", l.refused)
		}
	})
}

func TestTicketsAndDoShareOneQueue(t *testing.T) {
	withEachScheduler(t, func(t *testing.T, s sched.Scheduler) {
		l := newTicketLog(2)
		s.Submit(l.tickets[0])
		go func() { _ = s.Do(t.Context(), bulkRead, func() { l.started = append(l.started, -1) }) }()
		synctest.Wait()
		s.Submit(l.tickets[1])
		s.Finish(l.tickets[0])
		synctest.Wait()
		l.wantStarted(t, 0, -1, 1)
	})
}

func TestReadyMayFinishItsTicketAndNothingIsAllocated(t *testing.T) {
	withEachScheduler(t, func(t *testing.T, s sched.Scheduler) {
		batch, done := []*sched.Ticket{{Tag: bulkRead}}, 0
		batch[0].Ready = func(error) { done++; s.Finish(batch...) }
		if n := testing.AllocsPerRun(100, func() { s.Submit(batch...) }); n != 0 || done != 101 {
			t.Errorf("%g allocations per ticket and %d calls of Ready, want 0 and 101", n, done)
		}
	})
}
