package reopen

import (
	"context"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/task"
)

const (
	thread = 7
	found  = 42 // the inode that a lookup opens
)

func withRestart(t *testing.T, test func(*testing.T, *Table)) {
	synctest.Test(t, func(t *testing.T) {
		rs := NewTable(task.Real)
		defer rs.Close()
		rs.Add(thread, &Restart{Name: "log", Flags: syscall.O_WRONLY})
		test(t, rs)
	})
}

// lookUp serves a lookup that takes some time, and reports whether it belonged to a restart.
func lookUp(rs *Table, takes time.Duration) bool {
	r, _ := rs.BeginLookup(thread, 1, "log")
	if r == nil {
		return false
	}
	defer rs.End(thread, r)
	time.Sleep(takes)
	rs.Prepare(thread, r, Ahead{Inode: found})
	return true
}

func TestARestartOutlastsALookupThatWaitsForTheLock(t *testing.T) {
	withRestart(t, func(t *testing.T, rs *Table) {
		lookUp(rs, 3*restartTimeout)
		r := rs.Take(Attempt{thread, 1, found, "log", syscall.O_WRONLY})
		if r == nil || r.Ahead.Inode != found {
			t.Errorf("the second attempt has found the restart %+v", r)
		}
	})
}

func TestPollingANameDoesNotKeepItsRestart(t *testing.T) {
	withRestart(t, func(t *testing.T, rs *Table) {
		const interval = 100 * time.Millisecond
		for start := time.Now(); lookUp(rs, 0); time.Sleep(interval) {
			if held := time.Since(start); held > preparedTimeout+interval {
				t.Fatalf("the file is still open after %v", held)
			}
		}
	})
}

func TestARestartWithoutASecondAttemptExpires(t *testing.T) {
	withRestart(t, func(t *testing.T, rs *Table) {
		time.Sleep(restartTimeout + time.Millisecond)
		if lookUp(rs, 0) {
			t.Error("a later lookup has found the restart")
		}
	})
}

// paused is the runtime of a process that is stopped until some time.
type paused struct {
	task.Runtime
	until time.Time
}

func (p paused) Sleep(ctx context.Context, d time.Duration) error {
	return p.Runtime.Sleep(ctx, max(d, time.Until(p.until)))
}

func TestARestartOutlastsAPauseOfTheMount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := NewTable(paused{task.Real, time.Now().Add(time.Minute)})
		table.Add(1, &Restart{Name: "f"})
		time.Sleep(time.Minute + time.Millisecond)
		if r := table.Take(Attempt{Thread: 1, Request: 1, Name: "f"}); r == nil || r.Late {
			t.Error("the second attempt counts as late, and can fail with ESTALE")
		}
	})
}

func TestTheRestartsOfThreadsThatHaveEndedAreBounded(t *testing.T) {
	table, saved := NewTable(task.Real), map[uint32]*Saved{}
	table.SaveWith(func(thread uint32, s *Saved) {
		saved[thread] = s
		if s == nil {
			delete(saved, thread)
		}
	}, nil)
	for thread := uint32(1); thread <= threadsKept+1; thread++ {
		table.Add(thread, &Restart{AnyName: true, Ahead: Ahead{Inode: found}})
		table.Take(Attempt{Thread: thread, Request: 1, Inode: found})
	}
	if len(saved) != 1 || len(table.pending) != 1 {
		t.Errorf("%d restarts are saved and %d pending, want 1", len(saved), len(table.pending))
	}
}
