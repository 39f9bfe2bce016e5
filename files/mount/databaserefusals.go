package mount

import "sync"

// maxRefusals bounds the refusals that are remembered, since a thread may never open the file again.
const maxRefusals = 1024

// refusals remembers which threads were refused a database's shared memory, until they next open it.
type refusals struct {
	mu   sync.Mutex
	list map[refusal]bool
}

type refusal struct {
	thread uint32
	name   entryName
}

func (r *refusals) add(h *handle) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.list == nil || len(r.list) == maxRefusals {
		r.list = map[refusal]bool{}
	}
	r.list[refusal{h.opener, h.name}] = true
}

// take reports whether the previous open of the same name by the same thread was refused.
func (r *refusals) take(h *handle) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	key := refusal{h.opener, h.name}
	refused := r.list[key]
	delete(r.list, key)
	return refused
}
