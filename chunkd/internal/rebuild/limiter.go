package rebuild

import (
	"context"
	"sync"
	"time"

	"strake/internal/task"
)

// burst is how far work may run ahead of its rate.
const burst = 200 * time.Millisecond

// Limiter limits work to a rate in bytes a second. The zero value has no limit.
type Limiter struct {
	mu   sync.Mutex
	rate int64     // guarded by mu; 0: unlimited
	next time.Time // guarded by mu: when the bytes taken so far are due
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
	if earliest := now.Add(-burst); p.next.Before(earliest) {
		p.next = earliest
	}
	p.next = p.next.Add(time.Duration(float64(n) / float64(p.rate) * float64(time.Second)))
	return p.next.Sub(now)
}
