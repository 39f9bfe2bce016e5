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
	// A peer is too slow below minPeerRate bytes a second, or if the prefetch was recently slowFactor times as fast. A peer
	// usually supplies one of route.Width streams, and after a failure it may have four times its usual callers.
	minPeerRate = 256 << 10
	slowFactor  = 4 * route.Width
	// minSampleBytes keeps buffers from deciding the rate of a short stream.
	minSampleBytes = 16 << 20
)

// pace compares each peer with the whole prefetch. It counts all streams of a peer together, because they share its
// link and its sources unevenly. It is safe for concurrent use.
type pace struct {
	probed atomic.Bool

	mu      sync.Mutex // guards all below
	total   int64
	byPeer  map[string]int64
	slowAt  map[string]time.Time     // when a stream last left a peer for being slow
	recent  [2 * route.Width]float64 // rates of the whole prefetch, in bytes a second
	samples int
}

// reading is what had arrived at some time.
type reading struct {
	at            time.Time
	total, ofPeer int64
}

func (p *pace) add(peer string, bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.total += int64(bytes)
	p.byPeer[peer] += int64(bytes)
}

func (p *pace) read(peer string) reading {
	p.mu.Lock()
	defer p.mu.Unlock()
	return reading{time.Now(), p.total, p.byPeer[peer]}
}

// record adds a rate of the whole prefetch.
func (p *pace) record(bytes int64, took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.recent[p.samples%len(p.recent)] = rateOf(bytes, took)
	p.samples++
}

// tooSlow judges what a peer has sent while a stream waited for it.
func (p *pace) tooSlow(bytes int64, waited time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return rateOf(bytes, waited) < max(minPeerRate, slices.Max(p.recent[:])/slowFactor)
}

// markSlow tells the other streams of a peer that one has left it for being slow.
func (p *pace) markSlow(peer string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.slowAt[peer] = time.Now()
}

// markedSince reports whether markSlow was called for a peer after some time.
func (p *pace) markedSince(peer string, since time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.slowAt[peer].After(since)
}

func rateOf(bytes int64, took time.Duration) float64 {
	return float64(bytes) / max(took, time.Microsecond).Seconds()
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
	p.record(bytes, time.Since(began))
}
