package peers

import (
	"sync"

	"strake/node/agent/cached"
)

// transfer tells the streams that relay a leaf how far its fetch has come.
type transfer struct {
	mu  sync.Mutex
	now transferState // guarded by mu
}

type transferState struct {
	staging *cached.Staging // nil until the fetch begins
	end     int64           // the leaf's data before this offset can be read
	bytes   int64           // how much that is
	// attempt counts the times that the bytes were withdrawn.
	attempt int
	// verified says that the whole leaf is in the cache. If the fetch fails, its offer ends instead.
	verified bool
	changed  chan struct{} // closed when this state is replaced
}

func newTransfer() *transfer { return &transfer{now: transferState{changed: make(chan struct{})}} }

func (t *transfer) state() transferState {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.now
}

func (t *transfer) update(change func(*transferState)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change(&t.now)
	close(t.now.changed)
	t.now.changed = make(chan struct{})
}
