package admission

import "sync"

const (
	// sharedWorkers is divided among the flows that have work. Each flow may always use minWorkers.
	sharedWorkers = 32
	minWorkers    = 2
)

// Workers runs blocking work, such as opening a data file, on goroutines that exit when no work is left.
// Each flow has its own queue and goroutines, so it never waits for another's. Set Do before the first use.
type Workers[T any] struct {
	Do func(T)

	mu    sync.Mutex
	flows map[Flow]backlog[T] // guarded by mu; only flows that have a goroutine
}

type backlog[T any] struct {
	items   []T
	workers int
}

// Add runs Do for an item, now or after the flow's earlier items have begun.
func (w *Workers[T]) Add(flow Flow, item T) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.flows == nil {
		w.flows = map[Flow]backlog[T]{}
	}
	b := w.flows[flow]
	b.items = append(b.items, item)
	if b.workers < w.share() {
		b.workers++
		go w.work(flow)
	}
	w.flows[flow] = b
}

// share returns how many goroutines a flow may have now. mu is held.
func (w *Workers[T]) share() int { return max(sharedWorkers/max(len(w.flows), 1), minWorkers) }

func (w *Workers[T]) work(flow Flow) {
	for item, ok := w.next(flow); ok; item, ok = w.next(flow) {
		w.Do(item)
	}
}

// next returns a flow's next item. If it returns none, the worker must exit.
func (w *Workers[T]) next(flow Flow) (item T, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	b := w.flows[flow]
	ok = len(b.items) > 0 && b.workers <= w.share()
	if ok {
		item, b.items = b.items[0], b.items[1:]
	} else {
		b.workers--
	}
	w.flows[flow] = b
	if b.workers == 0 {
		delete(w.flows, flow)
	}
	return item, ok
}
