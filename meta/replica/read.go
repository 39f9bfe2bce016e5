package replica

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"

	"strake/internal/errs"
)

// confirmTries bounds how often one round asks raft for a heartbeat.
const confirmTries = 16

// Read returns once this server's state includes everything that was acknowledged anywhere before the call. The
// caller then reads the state. Read writes nothing.
//
// The guarantee has two parts. First, a leader that has passed its barrier has applied everything that earlier
// leaders acknowledged, and it applies its own commands before it acknowledges them. Second, no newer leader can have
// acknowledged anything before the call, because a majority accepted requests of this leader's term that were sent
// after the call. raft's VerifyLeader is not enough for that. It also counts responses to earlier requests, which a
// process finds in its socket when it resumes after a pause. Read uses it only to trigger heartbeats immediately.
//
// Calls that arrive while a round is running share the next round.
func (r *Replica) Read(ctx context.Context) error {
	if _, err := r.leading(); err != nil {
		return err
	}
	return r.reads.join(ctx, r.spawn, r.confirmRound)
}

func (r *Replica) confirmRound() error {
	term, err := r.leading()
	if err != nil {
		return err
	}
	round := r.peers.begin()
	for range confirmTries {
		if err := r.verifyLeader(); err != nil {
			return r.typed(err, "confirm the leader")
		}
		members := r.raft.GetConfiguration().Configuration()
		if r.peers.confirm(r.id, members, round, term) {
			_, err := r.leading()
			return err
		}
	}
	return errs.New(errs.Unavailable, "confirm the leader", "the other metadata servers are responding slowly")
}

func (r *Replica) verifyLeader() error {
	if err := r.beginVerifying(); err != nil {
		return err
	}
	defer r.endVerifying()
	if r.raft.State() == raft.Shutdown {
		return raft.ErrRaftShutdown
	}
	return r.await(func() raft.Future { return r.raft.VerifyLeader() })
}

// beginVerifying acquires r.verifying, unless the replica stops first.
func (r *Replica) beginVerifying() error {
	select {
	case r.verifying <- struct{}{}:
		return nil
	case <-r.closed:
		return raft.ErrRaftShutdown
	case <-r.disk.guard.broken:
		return raft.ErrRaftShutdown
	}
}

func (r *Replica) endVerifying() { <-r.verifying }

// rounds batches callers into rounds that run one at a time.
type rounds struct {
	mu      sync.Mutex
	next    *round // guarded by mu: the round that new callers join
	running bool   // guarded by mu: a goroutine is running rounds
}

type round struct {
	done chan struct{} // closed when err is set
	err  error
}

// join waits for a round that begins after the call.
func (q *rounds) join(ctx context.Context, spawn func(func()) bool, run func() error) error {
	q.mu.Lock()
	if q.next == nil {
		q.next = &round{done: make(chan struct{})}
	}
	mine := q.next
	if !q.running {
		q.running = spawn(func() { q.work(run) })
	}
	running := q.running
	q.mu.Unlock()
	if !running {
		return errs.New(errs.Unavailable, "confirm the leader", "this server is stopping")
	}
	select {
	case <-mine.done:
		return mine.err
	case <-ctx.Done():
		return errs.Wrap(ctx.Err(), "wait for the leader to be confirmed")
	}
}

// work runs rounds until no caller is waiting.
func (q *rounds) work(run func() error) {
	for {
		q.mu.Lock()
		mine := q.next
		q.next = nil
		q.running = mine != nil
		q.mu.Unlock()
		if mine == nil {
			return
		}
		mine.err = run()
		close(mine.done)
	}
}
