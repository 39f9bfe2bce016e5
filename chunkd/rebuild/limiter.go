package rebuild

import (
	"context"
	"sync"
	"time"

	"strake/internal/qos"
	"strake/internal/task"
)

// burst is how far work may run ahead of its rate.
const burst = 200 * time.Millisecond

// Limiter limits work to a rate in bytes a second. The zero value has no limit.
type Limiter struct {
	// mu guards the fields below.
	mu sync.Mutex
	// rate is in bytes a second. 0 means no limit.
	rate   int64
	bucket qos.TokenBucket
	// origin is the time from which the bucket counts. It is zero until the first limited call.
	origin time.Time
}

// SetRate changes the rate.
func (p *Limiter) SetRate(rate int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rate = rate
}

// Wait blocks until the rate allows n more bytes. If ctx ends first, it returns ctx's error.
func (p *Limiter) Wait(ctx context.Context, n int64) error {
	if wait := p.due(n, time.Now()); wait > 0 {
		return task.Real.Sleep(ctx, wait)
	}
	return ctx.Err()
}

// due reserves n bytes and returns how long the caller must wait.
func (p *Limiter) due(n int64, now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.rate <= 0 {
		return 0
	}
	if p.origin.IsZero() {
		p.origin = now.Add(-burst) // The bucket then starts full.
	}
	rate := float64(p.rate)
	p.bucket.Refill(now.Sub(p.origin), rate, rate*burst.Seconds())
	p.bucket.Tokens -= float64(n)
	return p.bucket.Delay(0, rate)
}
