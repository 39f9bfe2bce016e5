package throttle

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"strake/internal/call"
	"strake/internal/errs"
	"strake/internal/iotimeout"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/internal/task"
	"strake/proto/pb"
)

const (
	// maxSleep bounds each sleep, so that a waiting request notices a change to the session's share.
	maxSleep = 100 * time.Millisecond
	// usedUp is the fraction of its share at which a session asks for more.
	usedUp = 0.8
)

// Volume is the class and the limit of an open volume. All of a session's handles of that volume share one
// Volume. It is safe for concurrent use.
type Volume struct {
	all     *Volumes
	id      layout.VolumeID
	class   atomic.Uint32
	limited atomic.Bool

	handles int    // guarded by all.mu
	changes uint64 // guarded by all.mu: the cell's count of changes that the settings reflect

	mu         sync.Mutex // guards all below
	limit      qos.Rate
	queues     map[string]*task.Semaphore // queues by read class; "" is the queue of writes
	bytes, ops Bucket
	active     bool // it has been used since it last reported no demand
	reported   time.Duration
	before     qos.Rate // the total that had been admitted at the time of the last report
}

// Class returns the volume's default class.
func (v *Volume) Class() layout.Class { return layout.Class(v.class.Load()) }

// Limited reports whether Wait may block. A nil Volume has no limit.
func (v *Volume) Limited() bool { return v != nil && v.limited.Load() }

// Wait blocks until the limit allows some work, or the volume is closed. That time does not count towards an I/O timeout.
//
// The reads of each class form a queue, and so do the writes. Only the first request of a queue is in the buckets, one
// slice at a time, so a long queue does not hold up the others.
func (v *Volume) Wait(ctx context.Context, work qos.Rate) error {
	const op = "wait for the volume's rate limit"
	defer iotimeout.Pause(ctx)(false)
	queue := v.queueOf(call.ClassOf(ctx))
	if err := queue.Acquire(ctx); err != nil {
		return errs.Wrap(err, op)
	}
	defer queue.Release()
	for !work.IsZero() && v.all.session.Context().Err() == nil {
		slice, position, first := v.take(work)
		if first {
			v.all.wake()
		}
		if err := v.await(ctx, position); err != nil {
			v.refund(slice)
			return errs.Wrap(err, op)
		}
		work.Bytes -= slice.Bytes
		work.Ops -= slice.Ops
	}
	return nil
}

func (v *Volume) queueOf(class string) *task.Semaphore {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.queues[class] == nil {
		v.queues[class] = task.NewSemaphore(v.all.session.RT, 1)
	}
	return v.queues[class]
}

// take queues the next slice of some work. first says that the volume was not in use.
func (v *Volume) take(work qos.Rate) (slice, position qos.Rate, first bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	now := v.all.now()
	first = !v.active
	if first {
		v.active, v.reported = true, now
	}
	slice = qos.Rate{Bytes: v.bytes.slice(work.Bytes), Ops: v.ops.slice(work.Ops)}
	return slice, qos.Rate{Bytes: v.bytes.Take(now, slice.Bytes), Ops: v.ops.Take(now, slice.Ops)}, first
}

// await sleeps until everything before a position is admitted, or the session ends.
func (v *Volume) await(ctx context.Context, position qos.Rate) error {
	s := v.all.session
	for delay := v.delay(position); delay > 0 && s.Context().Err() == nil; delay = v.delay(position) {
		if err := s.RT.Sleep(ctx, min(max(delay, time.Millisecond), maxSleep)); err != nil {
			return err
		}
	}
	return nil
}

func (v *Volume) delay(position qos.Rate) time.Duration {
	v.mu.Lock()
	defer v.mu.Unlock()
	now := v.all.now()
	return max(v.bytes.Delay(now, position.Bytes), v.ops.Delay(now, position.Ops))
}

func (v *Volume) refund(work qos.Rate) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.bytes.refund(work.Bytes)
	v.ops.refund(work.Ops)
}

// demand returns the rate that the session wants, and false if it need not be reported to the leader.
func (v *Volume) demand() (wanted qos.Rate, report bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	now := v.all.now()
	elapsed := now - v.reported
	switch {
	case !v.active:
		return wanted, false
	case elapsed < qos.ShareInterval/2: // too soon to measure
		return v.limit, true
	}
	unit := func(b *Bucket, before *int64, limit int64) int64 {
		was := *before
		*before = b.admitted(now)
		if rate := float64(*before-was) / elapsed.Seconds(); rate < usedUp*float64(b.rate) {
			return int64(rate)
		}
		return limit
	}
	wanted = qos.Rate{Bytes: unit(&v.bytes, &v.before.Bytes, v.limit.Bytes), Ops: unit(&v.ops, &v.before.Ops, v.limit.Ops)}
	waiting := v.bytes.credit.Tokens < 0 || v.ops.credit.Tokens < 0
	v.active = !wanted.IsZero() || waiting
	v.reported = now
	return wanted, true
}

func (v *Volume) setLimit(limit, share *pb.Rate) {
	v.mu.Lock()
	defer v.mu.Unlock()
	now := v.all.now()
	v.limit = qos.Rate{Bytes: limit.GetBytes(), Ops: limit.GetOps()}
	v.bytes.SetRate(now, share.GetBytes())
	v.ops.SetRate(now, share.GetOps())
	v.limited.Store(!v.limit.IsZero())
}
