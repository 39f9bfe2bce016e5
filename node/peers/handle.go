package peers

import (
	"context"
	"sync"
	"sync/atomic"

	"strake/internal/errs"
	"strake/internal/task"
	"strake/node/agent/cached"
)

// handle opens a tag when it is needed. An offer must not keep its tag open, because the cell frees the space of a
// removed tag only after the last handle is closed.
type handle struct {
	open  func(context.Context) (*cached.Volume, error)
	users atomic.Int32
	using sync.WaitGroup

	lock   *task.Semaphore // guards all below; held while the tag is opened or closed
	volume *cached.Volume  // may be nil
	closed bool
}

func newHandle(open func(context.Context) (*cached.Volume, error)) *handle {
	return &handle{open: open, lock: task.NewSemaphore(task.Real, 1)}
}

// use returns the open tag. Unless it fails, release must follow.
func (h *handle) use(ctx context.Context) (_ *cached.Volume, release func(), err error) {
	if err := h.lock.Acquire(ctx); err != nil {
		return nil, nil, err
	}
	defer h.lock.Release()
	if h.closed {
		return nil, nil, errNotOffered()
	}
	if h.volume == nil {
		if h.volume, err = h.open(ctx); err != nil {
			return nil, nil, err
		}
	}
	h.users.Add(1)
	h.using.Add(1)
	return h.volume, func() {
		h.users.Add(-1)
		h.using.Done()
	}, nil
}

func (h *handle) closeIfUnused(ctx context.Context) {
	if err := h.lock.Acquire(ctx); err != nil {
		return
	}
	defer h.lock.Release()
	if h.volume != nil && h.users.Load() == 0 {
		_ = h.volume.Close() // it was only read, so an error loses nothing
		h.volume = nil
	}
}

// close waits for the users, and refuses new ones.
func (h *handle) close() {
	ctx := context.Background()
	_ = h.lock.Acquire(ctx) // cannot fail
	h.closed = true
	h.lock.Release()
	h.using.Wait()
	h.closeIfUnused(ctx)
}

// errNotOffered does not say whether the node has the tag, because the caller may have no right to know.
func errNotOffered() error { return errs.New(errs.NotFound, "", "the agent does not serve this tag") }
