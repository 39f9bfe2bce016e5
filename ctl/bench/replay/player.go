package replay

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/ctl/profile"
	"strake/ctl/profile/iotrace"
)

// maxBuffers bounds the memory for the requests in flight. A request that is longer than its share
// is split into several calls.
const maxBuffers = 1 << 30

// disk is the part of client.Volume that a replay uses.
type disk interface {
	ReadAtContext(ctx context.Context, p []byte, off int64) (int, error)
	WriteAtContext(ctx context.Context, p []byte, off int64) (int, error)
	Discard(ctx context.Context, off, n int64) error
	Flush(ctx context.Context) error
}

// player sends requests to a disk from as many goroutines as the depth allows.
type player struct {
	disk  disk
	speed float64 // 0 means without pauses
	depth int
	data  []byte // the payload of every write; its length bounds the size of one call

	mu   sync.Mutex
	ops  [iotrace.OpDiscard + 1]tally // guarded by mu
	late profile.Histogram            // guarded by mu
}

type tally struct {
	requests, bytes int64
	latency         profile.Histogram
}

// due is a request and the time at which it should start.
type due struct {
	iotrace.Record
	at time.Time
}

// play sends the requests that the function each yields, and returns when they have completed or one has failed.
func (p *player) play(ctx context.Context, each func(visit func(iotrace.Record) error) error) error {
	group, ctx := errgroup.WithContext(ctx)
	queue := make(chan due)
	for range p.depth {
		group.Go(func() error { return p.work(ctx, queue) })
	}
	group.Go(func() error {
		defer close(queue)
		began := time.Now()
		return each(func(r iotrace.Record) error {
			next := due{Record: r}
			if p.speed > 0 {
				next.at = began.Add(time.Duration(min(float64(r.Start)/p.speed, 1<<62)))
				if err := sleepUntil(ctx, next.at); err != nil {
					return err
				}
			}
			select {
			case queue <- next:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	})
	return group.Wait()
}

func sleepUntil(ctx context.Context, t time.Time) error {
	if wait := time.Until(t); wait > 0 {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

func (p *player) work(ctx context.Context, queue <-chan due) error {
	var buffer []byte
	for r := range queue {
		if n := min(r.Length, int64(len(p.data))); r.Op == iotrace.OpRead && n > int64(len(buffer)) {
			buffer = make([]byte, n)
		}
		began := time.Now()
		if err := p.send(ctx, r.Record, buffer); err != nil {
			return err
		}
		p.count(r, began, time.Since(began))
	}
	return nil
}

func (p *player) send(ctx context.Context, r iotrace.Record, buffer []byte) error {
	call := p.disk.ReadAtContext
	switch r.Op {
	case iotrace.OpFlush:
		return p.disk.Flush(ctx)
	case iotrace.OpDiscard:
		return p.disk.Discard(ctx, r.Offset, r.Length)
	case iotrace.OpWrite:
		call, buffer = p.disk.WriteAtContext, p.data
	}
	for done := int64(0); done < r.Length; done += int64(len(buffer)) {
		if _, err := call(ctx, buffer[:min(r.Length-done, int64(len(buffer)))], r.Offset+done); err != nil {
			return err
		}
	}
	return nil
}

func (p *player) count(r due, began time.Time, took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := &p.ops[r.Op]
	t.requests, t.bytes = t.requests+1, t.bytes+r.Length
	t.latency.Add(took)
	if p.speed > 0 {
		p.late.Add(began.Sub(r.at))
	}
}
