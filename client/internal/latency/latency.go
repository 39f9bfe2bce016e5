package latency

import (
	"math/bits"
	"time"
)

const (
	Buckets    = 64   // half octaves from 1 µs on
	Window     = 1024 // samples after which older ones count half
	MinSamples = 4    // fewer samples say nothing
	stale      = 32   // samples between two looks, but for the first ones
)

// Histogram tracks percentiles of recent durations. The zero value is ready.
type Histogram struct {
	buckets [Buckets]uint16
	total   int
	fresh   int // samples since the last look
	p99     time.Duration
	Median  time.Duration // as of the last call of P99
	P10     time.Duration // as of the last call of P99; a lower bound
}

// Add records a duration.
func (q *Histogram) Add(d time.Duration) {
	q.buckets[Bucket(d)]++
	q.total++
	q.fresh++
	if q.total >= Window {
		q.total = 0
		for i := range q.buckets {
			q.buckets[i] /= 2
			q.total += int(q.buckets[i])
		}
	}
}

// P99 returns an upper bound of the 99th percentile, or 0 while there are too few samples.
func (q *Histogram) P99() time.Duration {
	if q.total < MinSamples {
		return 0
	}
	if q.p99 == 0 || q.fresh >= min(stale, q.total/2) {
		q.fresh = 0
		q.p99 = Edge(q.rank(q.total-q.total/100) + 1)
		q.Median = Edge(q.rank((q.total+1)/2) + 1)
		q.P10 = Edge(q.rank(q.total/10 + 1))
	}
	return q.p99
}

// rank is the bucket of the n-th shortest sample.
func (q *Histogram) rank(n int) (bucket int) {
	for seen := int(q.buckets[0]); seen < n && bucket < Buckets-1; seen += int(q.buckets[bucket]) {
		bucket++
	}
	return bucket
}

// Bucket returns the bucket that counts d.
func Bucket(d time.Duration) int {
	us := max(uint64(d/time.Microsecond), 1)
	octave := bits.Len64(us) - 1
	half := us << 1 >> octave & 1
	return min(2*octave+int(half), Buckets-1)
}

// Edge returns the lower bound of a bucket.
func Edge(i int) time.Duration { return (time.Duration(2+i%2) * time.Microsecond) << (i / 2) / 2 }
