package mclock

// These are the heaps that hold flows with queued requests.
const (
	byReserve = iota // by reservation tag: flows with a reservation
	byLimit          // by limit tag: flows that are waiting for their limit
	byWeight         // by weight tag: flows that may be served
	byUrgency        // by weight tag: flows in byWeight whose class has a latency target
	heaps
	bySiblingTag = heaps // kept in each flow rather than in the core: its jobs with queued requests
)

// heap is a binary min-heap of flows. Each flow records its own index. The keys are stored in the heap itself,
// because dereferencing a thousand flows would dominate the time.
type heap struct {
	which int
	items []entry
}

type entry struct {
	key  int64
	flow *flow
}

// top returns the flow with the smallest key, or nil if the heap is empty.
func (h *heap) top() (*flow, int64) {
	if len(h.items) == 0 {
		return nil, 0
	}
	return h.items[0].flow, h.items[0].key
}

// set inserts a flow with the given key, or updates its key.
func (h *heap) set(f *flow, key int64) {
	i := f.pos[h.which] - 1
	if i < 0 {
		i = len(h.items)
		h.items = append(h.items, entry{})
	} else if h.items[i].key == key {
		return
	}
	h.sift(i, entry{key, f})
}

// drop removes a flow if it is in the heap.
func (h *heap) drop(f *flow) {
	i := f.pos[h.which] - 1
	if i < 0 {
		return
	}
	f.pos[h.which] = 0
	last := len(h.items) - 1
	moved := h.items[last]
	h.items[last] = entry{}
	h.items = h.items[:last]
	if i < last {
		h.sift(i, moved)
	}
}

// before orders entries by key and then by the flow's identity, so that the order is deterministic.
func (a entry) before(b entry) bool {
	if a.key != b.key {
		return a.key < b.key
	}
	if a.flow.key.Class != b.flow.key.Class {
		return a.flow.key.Class < b.flow.key.Class
	}
	if a.flow.key.Tenant != b.flow.key.Tenant {
		return a.flow.key.Tenant < b.flow.key.Tenant
	}
	return a.flow.key.Job < b.flow.key.Job
}

// sift stores an entry, starting from the vacant index i and sifting up or down to restore the heap order.
func (h *heap) sift(i int, e entry) {
	for i > 0 {
		parent := (i - 1) / 2
		if !e.before(h.items[parent]) {
			break
		}
		h.put(i, h.items[parent])
		i = parent
	}
	for {
		child := 2*i + 1
		if child >= len(h.items) {
			break
		}
		if child+1 < len(h.items) && h.items[child+1].before(h.items[child]) {
			child++
		}
		if !h.items[child].before(e) {
			break
		}
		h.put(i, h.items[child])
		i = child
	}
	h.put(i, e)
}

func (h *heap) put(i int, e entry) {
	h.items[i] = e
	e.flow.pos[h.which] = i + 1
}
