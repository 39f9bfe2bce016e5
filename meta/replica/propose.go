package replica

import (
	"context"
	"errors"

	"github.com/hashicorp/raft"

	"strake/internal/errs"
)

// maxProposals limits the number of proposals in flight.
const maxProposals = 4096

// MaxCommand bounds one command, in bytes.
const MaxCommand = 1 << 20

// Propose appends a command to the log and returns the result of Apply. raft batches concurrent
// proposals into one write.
//
// Errors: NotLeader, with the leader's address; Overloaded; Deadline or Canceled if ctx ends first;
// Unavailable if leadership was lost. In the last two cases the command may still be applied, and the
// caller retries it with the same id.
func (r *Replica) Propose(ctx context.Context, command []byte) (any, error) {
	if len(command) > MaxCommand {
		return nil, errs.New(errs.TooLarge, "propose", "the command has %d bytes, at most %d are allowed", len(command), MaxCommand)
	}
	rf, err := r.started()
	if err != nil {
		return nil, err
	}
	if err := r.disk.guard.failure(); err != nil {
		return nil, errs.As(err, errs.Unavailable, "propose")
	}
	select {
	case r.proposals <- struct{}{}:
	default:
		return nil, errs.New(errs.Overloaded, "propose", "%d commands are in flight", maxProposals)
	}
	type answer struct {
		result any
		err    error
	}
	answers := make(chan answer, 1)
	if !r.spawnRequest(func() {
		defer func() { <-r.proposals }()
		f := rf.Apply(command, 0)
		if err := f.Error(); err != nil {
			answers <- answer{err: err}
			return
		}
		answers <- answer{result: f.Response()}
	}) {
		<-r.proposals
		return nil, r.typed(raft.ErrRaftShutdown, "propose")
	}
	select {
	case a := <-answers:
		if err := r.disk.guard.failure(); err != nil { // raft also responds if the command could not be applied
			return nil, errs.As(err, errs.Unavailable, "propose: the outcome is unknown")
		}
		return a.result, r.typed(a.err, "propose")
	case <-r.closed:
		return nil, r.typed(raft.ErrRaftShutdown, "propose")
	case <-ctx.Done():
		return nil, errs.Wrap(ctx.Err(), "propose: timed out, the outcome is unknown")
	}
}

// await waits for one of raft's futures, or until Close.
func (r *Replica) await(future func() raft.Future) error {
	if err := r.disk.guard.failure(); err != nil {
		return err
	}
	answers := make(chan error, 1)
	if !r.spawnRequest(func() { answers <- future().Error() }) {
		return raft.ErrRaftShutdown
	}
	select {
	case err := <-answers:
		return err
	case <-r.closed:
		return raft.ErrRaftShutdown
	}
}

// typed assigns an error kind to an error from raft.
func (r *Replica) typed(err error, op string) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader):
		return r.notLeader(op)
	case errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return errs.As(err, errs.Unavailable, "%s", op)
	case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrAbortedByRestore):
		return errs.As(err, errs.Unavailable, "%s: the outcome is unknown", op)
	case errors.Is(err, raft.ErrRaftShutdown):
		return errs.As(err, errs.Unavailable, "%s: this server is stopping", op)
	}
	return errs.As(err, errs.Unavailable, "%s", op)
}

// notLeader returns a NotLeader error that names the current leader.
func (r *Replica) notLeader(op string) error {
	e := errs.New(errs.NotLeader, op, "%s is not the leader", r.id)
	e.Leader = r.Leader()
	if e.Leader == string(r.id) {
		e.Leader = "" // elected, but not caught up yet
	}
	if e.Leader == "" {
		e.Hint = "the cell has no leader now; most of its metadata servers must be up"
	}
	return e
}
