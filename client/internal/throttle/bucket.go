// Package throttle limits the rate of an application's I/O. A [Bucket] is the arithmetic. [Volumes] keeps the
// class and the limit of each open volume current (docs/qos.md#change-one-volume), and follows the rules of
// package task.
package throttle

import "time"

// burst is how much unused time a Bucket saves up, so that it does not delay an application that stays
// below the rate.
const burst = 100 * time.Millisecond

// Bucket admits requests in order, at a rate that may change while they wait. The zero value has no limit.
// It is not safe for concurrent use.
type Bucket struct {
	rate    int64   // units a second; 0: no limit
	queued  int64   // the units of all requests so far
	credit  float64 // by how many the admitted units exceed them; negative while requests wait
	updated time.Duration
}

func (b *Bucket) advance(now time.Duration) {
	if rate := float64(b.rate); rate == 0 {
		b.credit = 0
	} else {
		b.credit = min(b.credit+rate*(now-b.updated).Seconds(), max(1, rate*burst.Seconds()))
	}
	b.updated = now
}

// SetRate changes the rate.
func (b *Bucket) SetRate(now time.Duration, rate int64) {
	b.advance(now)
	b.rate = rate
}

// Take queues a request of n units, and returns the position of its end.
func (b *Bucket) Take(now time.Duration, n int64) (position int64) {
	b.advance(now)
	b.queued, b.credit = b.queued+n, b.credit-float64(n)
	return b.queued
}

// Delay returns how long it takes, at the current rate, until everything before a position is admitted.
func (b *Bucket) Delay(now time.Duration, position int64) time.Duration {
	b.advance(now)
	missing := float64(position-b.queued) - b.credit
	if missing <= 0 {
		return 0
	}
	return time.Duration(missing / float64(b.rate) * float64(time.Second))
}

// refund returns the units of a request that has given up.
func (b *Bucket) refund(n int64) { b.credit += float64(n) }

// admitted returns the units that have been admitted so far.
func (b *Bucket) admitted(now time.Duration) int64 {
	b.advance(now)
	return b.queued + int64(min(b.credit, 0))
}
