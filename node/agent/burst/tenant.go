package burst

import (
	"context"
	"slices"
	"sync"

	"golang.org/x/sync/semaphore"
)

// tenant is one tenant's use of the buffer. Each has its own goroutine that drains its data to the cell,
// because a rate limit or a quota can delay a drain indefinitely.
type tenant struct {
	space *semaphore.Weighted // the buffer's space, as if there were no other tenant
	wake  chan struct{}
	stop  context.CancelFunc

	mu    sync.Mutex
	queue []*Part // guarded by mu: closed parts, oldest first
}

// tenantOf returns a tenant, and starts its drain on first use.
func (b *Buffer) tenantOf(name string) *tenant {
	b.mu.Lock()
	defer b.mu.Unlock()
	if t := b.tenants[name]; t != nil {
		return t
	}
	ctx, stop := context.WithCancel(context.Background())
	t := &tenant{space: semaphore.NewWeighted(b.cfg.Bytes), wake: make(chan struct{}, 1), stop: stop}
	b.tenants[name] = t
	if !b.closed {
		b.drains.Go(func() { b.drainAll(ctx, t) })
	}
	return t
}

// enqueue hands a closed part to drainAll.
func (t *tenant) enqueue(p *Part) {
	t.mu.Lock()
	t.queue = append(t.queue, p)
	t.mu.Unlock()
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

func (t *tenant) queued() []*Part {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.queue)
}

func (t *tenant) dequeue(p *Part) {
	p.remove()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.queue = slices.DeleteFunc(t.queue, func(other *Part) bool { return other == p })
}
