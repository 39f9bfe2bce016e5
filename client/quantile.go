package client

import (
	"math/bits"
	"time"
)

const (
	quantileBuckets = 64   // half octaves from 1 µs on
	quantileWindow  = 1024 // samples after which older ones count half
	quantileFew     = 4    // fewer samples say nothing
	quantileStale   = 32   // samples between two looks, but for the first ones
)

// quantile follows the 99th percentile of recent durations, the median and the 10th.
// The zero value is ready.
type quantile struct {
	buckets [quantileBuckets]uint16
	total   int
	fresh   int // samples since the last look
	p99     time.Duration
	half    time.Duration // the median, set with p99, as is fast
	fast    time.Duration // the 10th percentile, a lower bound
}

func (q *quantile) add(d time.Duration) {
	q.buckets[bucketOf(d)]++
	q.total++
	q.fresh++
	if q.total >= quantileWindow {
		q.total = 0
		for i := range q.buckets {
			q.buckets[i] /= 2
			q.total += int(q.buckets[i])
		}
	}
}

// get is 0 while there are too few samples.
func (q *quantile) get() time.Duration {
	if q.total < quantileFew {
		return 0
	}
	if q.p99 == 0 || q.fresh >= min(quantileStale, q.total/2) {
		q.fresh = 0
		q.p99 = edge(q.rank(q.total-q.total/100) + 1)
		q.half = edge(q.rank((q.total+1)/2) + 1)
		q.fast = edge(q.rank(q.total/10 + 1))
	}
	return q.p99
}

// rank is the bucket of the n-th shortest sample.
func (q *quantile) rank(n int) (bucket int) {
	for seen := int(q.buckets[0]); seen < n && bucket < quantileBuckets-1; seen += int(q.buckets[bucket]) {
		bucket++
	}
	return bucket
}

func bucketOf(d time.Duration) int {
	us := max(uint64(d/time.Microsecond), 1)
	octave := bits.Len64(us) - 1
	half := us << 1 >> octave & 1
	return min(2*octave+int(half), quantileBuckets-1)
}

// edge is the lower end of a bucket.
func edge(i int) time.Duration { return (time.Duration(2+i%2) * time.Microsecond) << (i / 2) / 2 }
