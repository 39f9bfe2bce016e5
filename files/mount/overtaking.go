package mount

import (
	"bytes"
	"context"
	"time"

	"strake/files/coherence"
	"strake/internal/task"
)

// This file implements the rules overtaken-pages and guarded-write of package coherence. A read that
// overtakes a buffered write can refill the write's pages with the old bytes, so the mount makes the kernel
// drop those pages. Until then the write is guarded: a copy of its bytes is applied to any write-back of
// those pages.

// doubtfulWait is how long the mount waits for the kernel to drop a page before it suspects that the write
// still has the page locked.
const doubtfulWait = 5 * time.Millisecond

// apply puts a write into the node, and makes sure that no cached page hides or undoes it. put
// returns the offset at which it has written. If that differs from the kernel's offset, the pages are left to
// the caller.
func (w write) apply(ctx context.Context, cached bool, put func() (offset uint64, err error)) error {
	in := w.h.inode
	if err := in.applying.Acquire(ctx); err != nil {
		return err
	}
	var stale coherence.Stale
	offset, err := put()
	if err == nil && offset == w.From {
		w.f.inodes.with(in, func(c *coherence.Inode) { stale = c.Wrote(w.Request, w.data, cached) })
	}
	in.applying.Release()

	if !stale.Unlocked.Empty() {
		err = w.dropUnlocked(ctx, stale.Unlocked)
	}
	if err == nil && !stale.Doubtful.Empty() {
		err = w.dropDoubtful(ctx, stale.Doubtful)
	}
	if err != nil {
		w.unguard(w.Range)
	}
	return err
}

func (w write) unguard(r coherence.Range) {
	w.f.inodes.with(w.h.inode, func(c *coherence.Inode) { c.Unguard(w.Unique, r) })
}

// drop makes the kernel drop the pages of a range, and waits until the mount has received their write-backs.
func (w write) drop(r coherence.Range) {
	w.f.invalidate(w.id, r)
	w.f.drainQueue(w.id)
}

func (w write) dropUnlocked(ctx context.Context, r coherence.Range) error {
	defer w.unguard(r)
	if err := w.f.notify(ctx, DroppingPages, w.id, func() { w.drop(r) }); err != nil {
		return err
	}
	return w.f.ready(ctx, w.h)
}

// dropDoubtful makes the kernel drop pages that the write may keep locked. A locked page is dropped only
// after the reply, but it has the written bytes. So the wait ends when the pages are gone, or when inspect
// finds no page that lacks those bytes. Kernel.Retrieve does not return every cached page, so the guard may
// have to stay until after the reply.
func (w write) dropDoubtful(ctx context.Context, r coherence.Range) error {
	f, dropped := w.f, make(chan struct{})
	f.background.Run(func() {
		w.drop(r)
		close(dropped)
		_ = f.ready(context.Background(), w.h) // It fails only if its context ends.
		w.unguard(r)
	})
	gone := false
	err := f.waits.Require(ctx, DroppingPages, w.id, func(ctx context.Context) error {
		for ctx.Err() == nil {
			gone = task.WaitFor(ctx, f.rt, dropped, doubtfulWait)
			if gone {
				return nil
			}
			stale := w.inspect(r)
			if !stale {
				f.drainQueue(w.id)
				return nil
			}
		}
		return ctx.Err()
	})
	if err == nil {
		err = f.ready(ctx, w.h)
	}
	if gone {
		w.unguard(r)
	}
	f.inodes.with(w.h.inode, (*coherence.Inode).Answered)
	return err
}

// inspect retrieves the kernel's cached pages of a range, and reports whether one lacks the written bytes.
// It removes the guard from each page that contains the write.
func (w write) inspect(r coherence.Range) (stale bool) {
	for _, part := range w.f.policy.Pages(r) {
		want := part.Of(w.data, w.From)
		held, _ := w.f.kernel.Retrieve(w.id, part.From, uint32(len(want)))
		if !bytes.HasPrefix(want, held) {
			return true
		}
		if len(held) == len(want) {
			w.unguard(part)
		}
	}
	return false
}
