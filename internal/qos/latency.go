package qos

import (
	"math/bits"
	"time"
)

// This file has a small histogram of recent durations, from which readers and writers
// decide when a reply is late. It has no lock and does not read the clock.

const (
	// LatencyBuckets is the number of buckets. They are half octaves, from 1 µs on.
	LatencyBuckets = 64
	// LatencyWindow is the number of samples at which a LatencyHistogram decays.
	LatencyWindow = 1024
	// MinLatencySamples is the number of samples below which there are no percentiles.
	MinLatencySamples = 4
	// recomputeEvery is how many samples pass before the percentiles are computed again.
	recomputeEvery = 32
)

// LatencyHistogram tracks percentiles of recent durations. The zero value is ready.
type LatencyHistogram struct {
	buckets [LatencyBuckets]uint16
	total   int
	fresh   int // samples since the percentiles were computed
	p99     time.Duration
	Median  time.Duration // as of the last call of P99
	P10     time.Duration // as of the last call of P99; a lower bound
}

// Add records a duration.
func (h *LatencyHistogram) Add(d time.Duration) {
	h.buckets[LatencyBucket(d)]++
	h.total++
	h.fresh++
	if h.total >= LatencyWindow {
		h.Decay()
	}
}

// Decay halves the weight of the samples so far.
func (h *LatencyHistogram) Decay() {
	h.total = 0
	for i := range h.buckets {
		h.buckets[i] /= 2
		h.total += int(h.buckets[i])
	}
}

// Len returns the weight of all samples.
func (h *LatencyHistogram) Len() int { return h.total }

// P99 returns an upper bound of the 99th percentile, or 0 while there are too few samples.
func (h *LatencyHistogram) P99() time.Duration {
	if h.total < MinLatencySamples {
		return 0
	}
	if h.p99 == 0 || h.fresh >= min(recomputeEvery, h.total/2) {
		h.fresh = 0
		h.p99 = LatencyEdge(h.rank(h.total-h.total/100) + 1)
		h.Median = LatencyEdge(h.rank((h.total+1)/2) + 1)
		h.P10 = LatencyEdge(h.rank(h.total/10 + 1))
	}
	return h.p99
}

// rank is the bucket of the n-th shortest sample.
func (h *LatencyHistogram) rank(n int) (bucket int) {
	for seen := int(h.buckets[0]); seen < n && bucket < LatencyBuckets-1; seen += int(h.buckets[bucket]) {
		bucket++
	}
	return bucket
}

// LatencyBucket returns the bucket that counts d.
func LatencyBucket(d time.Duration) int {
	us := max(uint64(d/time.Microsecond), 1)
	octave := bits.Len64(us) - 1
	half := us << 1 >> octave & 1
	return min(2*octave+int(half), LatencyBuckets-1)
}

// LatencyEdge returns the lower bound of a bucket.
func LatencyEdge(i int) time.Duration {
	return (time.Duration(2+i%2) * time.Microsecond) << (i / 2) / 2
}
