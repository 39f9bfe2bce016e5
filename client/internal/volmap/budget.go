package volmap

import (
	"slices"
	"sync"
	"sync/atomic"
)

// Budget keeps the extent maps of a cell's volumes under one memory limit. Below the limit
// each map takes what it needs. Above it, a map that holds more than its share (the limit
// divided by the number of maps) evicts pages: at its next lookup or, if it is idle, when
// another map needs the room. It is safe for concurrent use.
type Budget struct {
	Limit int64 // bytes

	total atomic.Int64 // bytes, of all maps
	mu    sync.Mutex
	maps  []*Map // guarded by mu: those that have been charged
}

// charge records what m holds now. The caller holds m.mu.
func (b *Budget) charge(m *Map) {
	bytes := m.tree.MemoryBytes()
	if bytes == m.charged || m.closed.Load() {
		return
	}
	if m.charged == 0 {
		b.mu.Lock()
		if !slices.Contains(b.maps, m) {
			b.maps = append(b.maps, m)
		}
		b.mu.Unlock()
	}
	b.total.Add(bytes - m.charged)
	m.charged = bytes
}

// remove forgets a closed map. The caller holds m.mu.
func (b *Budget) remove(m *Map) {
	b.total.Add(-m.charged)
	m.charged = 0
	b.mu.Lock()
	defer b.mu.Unlock()
	b.maps = slices.DeleteFunc(b.maps, func(o *Map) bool { return o == m })
}

// evict brings the maps under the limit, starting with m. The caller holds m.mu.
func (m *Map) evict() {
	b := m.cfg.Budget
	b.charge(m)
	if b.total.Load() <= b.Limit {
		return
	}
	b.mu.Lock()
	share := b.Limit / int64(max(1, len(b.maps)))
	b.mu.Unlock()
	b.shrink(m, share)
	if b.total.Load() > b.Limit {
		b.shrinkOthers(m, share)
	}
}

// shrink evicts pages of a map that holds more than its share: the total excess plus an
// eighth of the limit, so that not every read has to evict. The caller holds m.mu.
func (b *Budget) shrink(m *Map, share int64) {
	if m.charged <= share/8*7 {
		return
	}
	m.tree.Evict(max(share/8*7, m.charged-(b.total.Load()-b.Limit)-b.Limit/8))
	b.charge(m)
}

// shrinkOthers shrinks the idle maps other than m. It skips a map whose lock is held:
// that map's user evicts by itself, and waiting for it could deadlock.
func (b *Budget) shrinkOthers(m *Map, share int64) {
	b.mu.Lock()
	var idle []*Map
	for _, o := range b.maps {
		if o != m && o.mu.TryLock() {
			idle = append(idle, o)
		}
	}
	b.mu.Unlock()
	for _, o := range idle {
		if b.total.Load() > b.Limit {
			b.shrink(o, share)
		}
		o.mu.Unlock()
	}
}
