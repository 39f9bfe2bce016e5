package rendezvous

import (
	"context"
	"encoding/json"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/internal/errs"
)

const (
	// The gate is a volume that rank 0 grows by one block to open a barrier. The other ranks poll its size
	// every fastPoll, but together at most gatePollsPerSecond times a second.
	fastPoll           = 10 * time.Millisecond
	gatePollsPerSecond = 10_000
	// mailboxPoll is how often rank 0 reads the mailbox of a rank for which it waits. A mailbox is a volume
	// that holds the rank's latest message, or post.
	mailboxPoll = 100 * time.Millisecond
)

// Barrier waits until all ranks have called it. It returns the last time, by this process's clock,
// at which the barrier was known to be still closed to all ranks. That time bounds how far this rank is
// behind the first rank to pass.
func (g *Group) Barrier(ctx context.Context) (closedAt time.Time, err error) {
	_, closedAt, err = g.meet(ctx, nil)
	return closedAt, err
}

// Gather is a barrier that returns the messages of all ranks to rank 0, in rank order, and nil to
// the others. A message must be smaller than 1 MiB as JSON.
func Gather[T any](ctx context.Context, g *Group, message T) ([]T, error) {
	body, err := json.Marshal(message)
	if err != nil {
		return nil, errs.As(err, errs.Internal, "encode a message")
	}
	bodies, _, err := g.meet(ctx, body)
	if err != nil || g.Rank != 0 {
		return nil, err
	}
	messages := make([]T, len(bodies))
	for rank, body := range bodies {
		if err := json.Unmarshal(body, &messages[rank]); err != nil {
			return nil, errs.As(err, errs.Version, "decode the message of rank %d", rank)
		}
	}
	return messages, nil
}

func (g *Group) meet(ctx context.Context, body []byte) (bodies [][]byte, closedAt time.Time, err error) {
	g.step++
	if g.Rank != 0 {
		closedAt, err = g.arrive(ctx, body)
		return nil, closedAt, err
	}
	bodies, err = g.collect(ctx, body)
	if err != nil {
		return nil, closedAt, err
	}
	closedAt = time.Now()
	_, err = g.cell.ResizeVolume(ctx, g.gateName(), gateSize(g.step), false)
	return bodies, closedAt, err
}

// arrive posts a message, and waits until rank 0 opens the barrier.
func (g *Group) arrive(ctx context.Context, body []byte) (closedAt time.Time, err error) {
	closedAt = time.Now()
	if err := g.send(ctx, post{Body: body}); err != nil {
		return closedAt, err
	}
	every := max(fastPoll, time.Duration(g.Size)*time.Second/gatePollsPerSecond)
	err = poll(ctx, every, func() (bool, error) {
		asked := time.Now()
		gate, err := g.cell.VolumeByID(ctx, g.gateID)
		open := gate.Size >= gateSize(g.step)
		if !open {
			closedAt = asked
		}
		return open, err
	})
	return closedAt, err
}

// collect waits for each rank's post for this barrier. If a rank leaves instead, watch ends ctx.
func (g *Group) collect(ctx context.Context, own []byte) ([][]byte, error) {
	bodies := make([][]byte, g.Size)
	bodies[0] = own
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(parallelCalls)
	for rank := 1; rank < g.Size; rank++ {
		readers.Go(func() error {
			return poll(ctx, mailboxPoll, func() (bool, error) {
				p, err := g.receive(ctx, rank)
				bodies[rank] = p.Body
				return p.Step == g.step && !p.Left, err
			})
		})
	}
	return bodies, readers.Wait()
}
