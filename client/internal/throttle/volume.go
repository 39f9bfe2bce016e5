package throttle

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"strake/internal/errs"
	"strake/internal/iotimeout"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/proto/pb"
)

const (
	// maxSleep is the longest sleep, after which a request sees a new share.
	maxSleep = 100 * time.Millisecond
	// usedUp is the part of its share from which a session asks for more.
	usedUp = 0.8
)

// Volume is the class and the limit of an open volume. All of a session's handles of it share one. It is safe
// for concurrent use.
type Volume struct {
	all     *Volumes
	id      layout.VolumeID
	class   atomic.Uint32
	limited atomic.Bool

	handles int    // guarded by all.mu
	changes uint64 // guarded by all.mu: the cell's count of changes that the settings reflect

	mu         sync.Mutex // guards all below
	limit      qos.Rate
	bytes, ops Bucket
	active     bool // it has been used since it last reported no demand
	reported   time.Duration
	before     qos.Rate // admitted by then
}

// Class returns the volume's default class.
func (v *Volume) Class() layout.Class { return layout.Class(v.class.Load()) }

// Limited reports whether Wait may block. A nil Volume has no limit.
func (v *Volume) Limited() bool { return v != nil && v.limited.Load() }

// Wait blocks until the limit allows some work, or the volume is closed. That time does not count towards an I/O timeout.
func (v *Volume) Wait(ctx context.Context, work qos.Rate) error {
	s := v.all.session
	position, first := v.take(work)
	if first {
		v.all.wake()
	}
	delay := v.delay(position)
	if delay > 0 {
		defer iotimeout.Pause(ctx)(false)
	}
	for ; delay > 0 && s.Context().Err() == nil; delay = v.delay(position) {
		if err := s.RT.Sleep(ctx, min(max(delay, time.Millisecond), maxSleep)); err != nil {
			v.refund(work)
			return errs.Wrap(err, "wait for the volume's rate limit")
		}
	}
	return nil
}

func (v *Volume) take(work qos.Rate) (position qos.Rate, first bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	now := v.all.now()
	first = !v.active
	if first {
		v.active, v.reported = true, now
	}
	return qos.Rate{Bytes: v.bytes.Take(now, work.Bytes), Ops: v.ops.Take(now, work.Ops)}, first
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

// demand returns the rate that the session wants, and false if the leader need not hear of it.
func (v *Volume) demand() (wanted qos.Rate, report bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	now := v.all.now()
	elapsed := now - v.reported
	switch {
	case !v.active:
		return wanted, false
	case elapsed < qos.ShareInterval/2: // too soon to tell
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
