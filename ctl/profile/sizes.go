package profile

import (
	"maps"
	"math/bits"
	"slices"
)

// exactSizes is how many distinct sizes are counted exactly. Further ones are rounded down by at
// most 1/64 for the percentiles.
const exactSizes = 4096

// Sizes is the distribution of request sizes, in bytes.
type Sizes struct {
	Min       int64        `json:"min"`
	P50       int64        `json:"p50"`
	P90       int64        `json:"p90"`
	P99       int64        `json:"p99"`
	Max       int64        `json:"max"`
	Histogram []SizeBucket `json:"histogram"`
}

// SizeBucket counts the requests of more than half of UpTo bytes, and at most UpTo.
type SizeBucket struct {
	UpTo     int64 `json:"up_to_bytes"`
	Requests int64 `json:"requests"`
	Bytes    int64 `json:"bytes"`
}

type sizeTally struct {
	counts      map[int64]int64
	buckets     [33]SizeBucket
	total       int64
	least, most int64
}

func (t *sizeTally) add(n int64) {
	t.total++
	if t.counts == nil {
		t.counts, t.least = map[int64]int64{}, n
	}
	t.least, t.most = min(t.least, n), max(t.most, n)
	log := bits.Len64(uint64(n - 1))
	b := &t.buckets[log]
	b.UpTo, b.Requests, b.Bytes = 1<<log, b.Requests+1, b.Bytes+n
	if len(t.counts) >= exactSizes && t.counts[n] == 0 {
		n &^= 1<<max(0, log-7) - 1
	}
	t.counts[n]++
}

func (t *sizeTally) result() Sizes {
	s := Sizes{Min: t.least, Max: t.most, Histogram: []SizeBucket{}}
	for _, b := range t.buckets {
		if b.Requests > 0 {
			s.Histogram = append(s.Histogram, b)
		}
	}
	var below int64
	for _, n := range slices.Sorted(maps.Keys(t.counts)) {
		for percent, to := range map[int64]*int64{50: &s.P50, 90: &s.P90, 99: &s.P99} {
			if below*100 < t.total*percent {
				*to = max(n, t.least)
			}
		}
		below += t.counts[n]
	}
	return s
}

// upTo returns the requests and bytes in the buckets up to a power of two.
func (s Sizes) upTo(size int64) (requests, bytes int64) {
	for _, b := range s.Histogram {
		if b.UpTo <= size {
			requests, bytes = requests+b.Requests, bytes+b.Bytes
		}
	}
	return requests, bytes
}
