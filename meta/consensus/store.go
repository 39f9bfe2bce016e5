package consensus

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/replica"
	"strake/meta/state"
	"strake/proto/pb"
)

// Replica is the part of replica.Replica that a Store uses.
type Replica interface {
	Propose(ctx context.Context, command []byte) (any, error)
	Read(ctx context.Context) error
	Members() []replica.Member
}

// Store proposes commands and reads the replicated state.
type Store struct {
	Replica Replica
	Runtime task.Runtime
	Log     *slog.Logger
	// View returns the local state, which may lag behind the log.
	View func() *state.View
	// Peek describes this metadata server, and Dial connects to another.
	Peek func(*pb.PeekRequest) *pb.PeekReply
	Dial func(addr string) (grpc.ClientConnInterface, error)
	// Caused, if set, is called with the events that a call has caused.
	Caused func(context.Context, state.Result)
	// Updating is a semaphore with one slot, which Update holds.
	Updating *task.Semaphore
}

// alwaysDecodes is the size up to which a command cannot exceed the limits of the decoder, in bytes.
const alwaysDecodes = 1 << 16

// Propose commits a command and returns its result. A refusal by the state machine is an error.
func (s *Store) Propose(ctx context.Context, cmd state.Command) (state.Result, error) {
	if err := s.checkVersion(cmd); err != nil {
		return state.Result{}, err
	}
	return s.commit(ctx, cmd)
}

// commit is Propose for a command whose version the caller has checked.
func (s *Store) commit(ctx context.Context, cmd state.Command) (state.Result, error) {
	encoded := state.Encode(cmd)
	if len(encoded) > alwaysDecodes {
		// An entry that cannot be decoded would stop every metadata server, at every start.
		if _, err := state.Decode(encoded); err != nil {
			return state.Result{}, errs.New(errs.TooLarge, "", "the request is too large for one command: %v", err)
		}
	}
	answer, err := s.Replica.Propose(ctx, encoded)
	if err != nil {
		return state.Result{}, err
	}
	result, ok := answer.(state.Result)
	if !ok {
		return state.Result{}, errs.New(errs.Internal, "propose", "the state machine returned %T", answer)
	}
	if s.Caused != nil && len(result.Events) > 0 {
		s.Caused(ctx, result)
	}
	return result, result.Err
}

// Do is Propose without the result.
func (s *Store) Do(ctx context.Context, cmd state.Command) error {
	_, err := s.Propose(ctx, cmd)
	return err
}

// Read returns a state that includes everything that was acknowledged before the call.
func (s *Store) Read(ctx context.Context) (*state.View, error) {
	if err := s.Replica.Read(ctx); err != nil {
		return nil, err
	}
	return s.View(), nil
}

// formRetry is the delay between two attempts to record the cell.
const formRetry = 100 * time.Millisecond

// WantsObjective reports whether a cell was formed to have the default latency objective. Such a cell has an even
// ID, and all others, including those of every earlier release, have odd ones. The ID carries this because
// it is committed with the cell itself, and because members of any version can store it.
func WantsObjective(id layout.CellID) bool { return id != 0 && id%2 == 0 }

// Form gives a new cell its identity; see WantsObjective. If an earlier leader's command was committed
// first, that command wins.
func (s *Store) Form(ctx context.Context, shardLength int64, wantsObjective bool) error {
	version := s.firstVersion(ctx)
	for {
		id := layout.CellID(s.Runtime.Uint64()>>1 | 1) // never 0, nor all ones
		if wantsObjective {
			id = max(id-1, 2)
		}
		_, err := s.commit(ctx, state.FormCell{Cell: id, ShardLength: layout.ShardOffset(shardLength), Version: version})
		if cell := s.View().Cell().ID; err == nil || cell != 0 {
			s.Log.Info("cell formed", "cell", fmt.Sprintf("%016x", uint64(cell)))
			return nil
		}
		if kind := errs.KindOf(err); kind != errs.Unavailable && kind != errs.Overloaded {
			return err
		}
		if err := s.Runtime.Sleep(ctx, formRetry); err != nil {
			return err
		}
	}
}
