package replica

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"strake/internal/errs"
)

// A follower that installs loopAlarm snapshots within loopWindow logs that it is stuck in a loop.
const (
	loopAlarm  = 5
	loopWindow = 10 * time.Minute
)

// watch follows raft's leadership and state. The leadership channel keeps only the latest value, so the loss between
// two terms may be missed. Each value therefore stops whatever the previous term started.
func (r *Replica) watch() {
	states := make(chan raft.Observation, 16)
	observer := raft.NewObserver(states, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.RaftState)
		return ok
	})
	r.raft.RegisterObserver(observer)
	defer r.raft.DeregisterObserver(observer)
	ticker := time.NewTicker(r.opts.Timing.Heartbeat)
	defer ticker.Stop()
	stop := func() {}
	defer func() { stop() }()
	alarm := loopWatch{since: time.Now()}
	for {
		select {
		case <-r.closed:
			return
		case leads := <-r.raft.LeaderCh():
			stop()
			stop = func() {}
			if leads {
				stop = r.lead()
			}
		case <-r.opts.Resign:
			r.resign()
		case <-states:
		case <-ticker.C:
			alarm.check(r)
		}
		if r.raft.State() == raft.Shutdown && r.running() {
			r.disk.guard.fail(errs.New(errs.Closed, "", "%s was removed from the cell", r.id).
				WithHint("to add it again: move its directory aside, start it, strake meta add %s", r.id))
			return
		}
	}
}

func (r *Replica) running() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.closing
}

// lead begins a term of leadership. The returned function ends the term and waits for everything that ran in it.
func (r *Replica) lead() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		term := r.raft.CurrentTerm()
		if !r.catchUp(ctx) {
			return
		}
		r.readyTerm.Store(term)
		defer r.readyTerm.Store(0)
		r.log.Info("leading", "term", term)
		defer r.log.Info("no longer the leader", "term", term)
		promoted := make(chan struct{})
		go func() {
			defer close(promoted)
			r.promote(ctx)
		}()
		if r.opts.Lead != nil {
			r.opts.Lead(ctx, term)
		}
		<-promoted
	}()
	return func() {
		r.readyTerm.Store(0)
		cancel()
		<-done
	}
}

// catchUp waits until everything that earlier leaders committed has been applied. After a failure, a successful
// barrier does not prove that, so catchUp returns false.
func (r *Replica) catchUp(ctx context.Context) bool {
	for ctx.Err() == nil {
		err := r.await(func() raft.Future { return r.raft.Barrier(0) })
		if r.disk.guard.failure() != nil {
			return false
		}
		if err == nil {
			return true
		}
		if r.raft.State() != raft.Leader {
			return false
		}
		select {
		case <-ctx.Done():
		case <-time.After(r.opts.Timing.Commit):
		}
	}
	return false
}

// leading returns the term in which this server leads and has caught up, or a NotLeader error. After a failure it
// returns Unavailable, because the state may lack entries that are in the log.
func (r *Replica) leading() (uint64, error) {
	rf, err := r.started()
	if err != nil {
		return 0, err
	}
	if err := r.disk.guard.failure(); err != nil {
		return 0, errs.As(err, errs.Unavailable, "shutting down")
	}
	term := r.readyTerm.Load()
	if term == 0 || rf.State() != raft.Leader || rf.CurrentTerm() != term {
		return 0, r.notLeader("")
	}
	return term, nil
}

// Leading returns nil if this server leads and has caught up. Otherwise it returns NotLeader with the leader's
// address, or Unavailable before Start. The answer may be stale; see Read.
func (r *Replica) Leading() error {
	_, err := r.leading()
	return err
}

// Follows returns nil if this server knows the leader and has applied the entries that it knows to be committed, to
// within promoteLag. Otherwise it returns the reason. While Follows returns an error, stopping another
// server may cost the group its majority.
func (r *Replica) Follows() error {
	rf, err := r.started()
	if err != nil {
		return err
	}
	if r.Leader() == "" {
		return errs.New(errs.Unavailable, "", "no leader has been seen yet")
	}
	if applied, committed := rf.AppliedIndex(), rf.CommitIndex(); applied+promoteLag < committed {
		return errs.New(errs.Unavailable, "", "entry %d of %d was applied", applied, committed)
	}
	return nil
}

// Leader returns the leader's address, or "" if it is unknown.
func (r *Replica) Leader() string {
	rf, err := r.started()
	if err != nil {
		return ""
	}
	addr, _ := rf.LeaderWithID()
	return string(addr)
}

// loopWatch detects a follower that installs one snapshot after another.
type loopWatch struct {
	since time.Time
	count uint64
}

func (l *loopWatch) check(r *Replica) {
	if time.Since(l.since) > loopWindow {
		l.since, l.count = time.Now(), r.fsm.restored.Load()
	}
	if n := r.fsm.restored.Load() - l.count; n >= loopAlarm {
		r.log.Error("this follower keeps installing snapshots; "+rejoinHint, "snapshots", n)
		l.since, l.count = time.Now(), r.fsm.restored.Load()
	}
}
