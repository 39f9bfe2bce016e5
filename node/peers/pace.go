package peers

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"strake/node/agent/cached"
	"strake/node/peers/route"
)

const (
	// A stream is too slow below minStreamRate bytes a second, or if a recent one was slowFactor times as fast.
	minStreamRate = 256 << 10
	slowFactor    = 8
	// minSampleBytes keeps buffers from deciding the rate of a short stream.
	minSampleBytes = 16 << 20
)

// pace remembers the rates of a prefetch's recent streams. It is safe for concurrent use.
type pace struct {
	probed atomic.Bool

	mu     sync.Mutex
	recent [2 * route.Width]float64 // guarded by mu: bytes a second
	count  int                      // guarded by mu
}

// record adds a stream's rate, and reports whether it is too slow.
func (p *pace) record(bytes int64, took time.Duration) (tooSlow bool) {
	rate := float64(bytes) / max(took, time.Microsecond).Seconds()
	p.mu.Lock()
	defer p.mu.Unlock()
	tooSlow = rate < max(minStreamRate, slices.Max(p.recent[:])/slowFactor)
	p.recent[p.count%len(p.recent)] = rate
	p.count++
	return tooSlow
}

// probeCell times one short read from the cell, once for each prefetch. It is for the second agent of a tag, whose
// streams all come from the first, and so cannot be compared with each other. If the first is slow, all others would be too.
func (p *pace) probeCell(ctx context.Context, volume *cached.Volume, class string, parts []cached.Part) {
	done := p.probed.Swap(true)
	if done {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, route.AnswerWithin)
	defer cancel()
	parts = parts[:min(len(parts), cached.RunBytes/cached.MaxPartBytes)]
	began, bytes := time.Now(), int64(0)
	r := readCell(ctx, volume, class, parts)
	defer r.close()
	for _, part := range parts {
		if _, err := r.next(part); err != nil {
			return
		}
		bytes += part.Len()
	}
	p.record(bytes/route.Width, time.Since(began))
}
