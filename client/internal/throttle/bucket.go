// Package throttle limits the rate of an application's I/O. A [Bucket] queues the requests. [Volumes] keeps the
// class and the limit of each open volume current (docs/guides/qos.md#change-one-volume), and follows the rules of
// package task.
package throttle

import (
	"time"

	"strake/internal/qos"
)

// burst is how much unused time a Bucket saves up, so that it does not delay an application that stays
// below the rate.
const burst = 100 * time.Millisecond

// sliceTime is how long one request may use the whole rate before other requests are served.
const sliceTime = 2 * time.Millisecond

// Bucket admits requests in order, at a rate that may change while they wait. The zero value has no limit.
// It is not safe for concurrent use.
type Bucket struct {
	// rate is in units a second. 0 means no limit.
	rate int64
	// queued sums the units of all requests so far.
	queued int64
	// credit holds the units that may be admitted beyond the queued ones. It is negative while requests wait.
	credit qos.TokenBucket
}

func (b *Bucket) advance(now time.Duration) {
	if b.rate == 0 {
		b.credit = qos.TokenBucket{Updated: now}
		return
	}
	rate := float64(b.rate)
	b.credit.Refill(now, rate, max(1, rate*burst.Seconds()))
}

// SetRate changes the rate.
func (b *Bucket) SetRate(now time.Duration, rate int64) {
	b.advance(now)
	b.rate = rate
}

// Take queues a request of n units, and returns the position of its end.
func (b *Bucket) Take(now time.Duration, n int64) (position int64) {
	b.advance(now)
	b.queued += n
	b.credit.Tokens -= float64(n)
	return b.queued
}

// Delay returns how long it takes, at the current rate, until everything before a position is admitted.
func (b *Bucket) Delay(now time.Duration, position int64) time.Duration {
	b.advance(now)
	return b.credit.Delay(float64(position-b.queued), float64(b.rate))
}

// slice returns how many of n units to take in one slice.
func (b *Bucket) slice(n int64) int64 {
	if b.rate == 0 {
		return n
	}
	return min(n, max(1, int64(float64(b.rate)*sliceTime.Seconds())))
}

// refund returns the units of a request that was canceled.
func (b *Bucket) refund(n int64) { b.credit.Tokens += float64(n) }

// admitted returns the units that have been admitted so far.
func (b *Bucket) admitted(now time.Duration) int64 {
	b.advance(now)
	return b.queued + int64(min(b.credit.Tokens, 0))
}
