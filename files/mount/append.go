package mount

import (
	"context"
	"math"

	"strake/files/coherence"
	"strake/files/fusemount"
	"strake/files/node"
)

// The kernel appends at the size that it holds, which is wrong after another node has appended. So
// the mount appends at the end that the node knows, and then corrects the kernel's pages and size.

// piece returns the write as a piece of an append: one of the requests into which the kernel splits a
// system call.
func (w write) piece(cached bool) node.Piece {
	// The kernel usually cuts at the largest size of a request, and after a first, partial page.
	page, size := w.f.policy.PageSize, w.To-w.From
	fillsRequest := size+page > fusemount.MaxRequest
	endsPartialPage := cached && size < page && w.To%page == 0
	p := node.Piece{Data: w.data, More: fillsRequest || endsPartialPage, Copied: cached, Offset: w.From}
	if f, id := w.f, w.id; f.policy.Follows(coherence.WholeAppend) {
		p.AwaitEnd = func() { f.background.UnlessStopped(func() { f.kernel.AwaitWriteCall(id) }) }
	}
	return p
}

// appendCached appends a piece that the kernel has put into its pages.
func (w write) appendCached(ctx context.Context) (n int, err error) {
	f, offset, piece := w.f, w.From, w.piece(true)
	err = w.apply(ctx, true, func() (_ uint64, err error) {
		offset, n, err = w.h.AppendPiece(ctx, piece)
		return offset, err
	})
	if err != nil || offset == w.From {
		return n, err
	}
	if f.inodes.mayHavePages(w.h) { // Drop the misplaced pages before the kernel's size covers them.
		err = w.dropMisplaced(ctx)
	}
	if !piece.More {
		f.refresh(w.h)
	}
	return n, err
}

// dropMisplaced makes the kernel drop the pages that hold an append at the wrong offset. The node tracks
// those bytes, and never writes them back.
func (w write) dropMisplaced(ctx context.Context) error {
	f, pages := w.f, w.f.policy.ByLock(w.Range)
	err := f.dropPages(ctx, w.id, pages.Unlocked)
	if !pages.Doubtful.Empty() {
		dropped := f.startNotifying(func() { f.invalidate(w.id, pages.Doubtful) })
		f.waits.Prefer(ctx, dropped, doubtfulWait, DroppingLockedPage, w.id)
	}
	return err
}

// appendUncached appends a piece that has bypassed the kernel's pages.
func (w write) appendUncached(ctx context.Context) (int, error) {
	f := w.f
	if err := w.awaitEarlierPieces(ctx); err != nil {
		return 0, err
	}
	offset, n, err := w.h.AppendPiece(ctx, w.piece(false))
	if err != nil {
		return n, err
	}
	f.inodes.with(w.h.inode, func(c *coherence.Inode) { c.Appended(w.To) })
	err = w.dropBypassed(ctx, offset)
	if err == nil && offset > w.From { // The reply alone leaves the kernel's size too small.
		err = f.await(ctx, f.refresh(w.h))
	}
	return n, err
}

// dropBypassed makes the kernel drop the cached pages that lack the append made at offset. After that, a crash
// leaves no page whose write-back would undo the append.
func (w write) dropBypassed(ctx context.Context, offset uint64) (err error) {
	f := w.f
	_, outdated, mark := w.h.CachedPages()
	if f.inodes.mayHavePages(w.h) {
		id, pages := w.id, coherence.Range{From: min(offset, w.From), To: math.MaxInt64}
		err = f.notify(ctx, DroppingPages, id, func() {
			f.invalidate(id, pages)
			if outdated {
				f.drainQueue(id)
			}
		})
	}
	if err == nil && outdated {
		w.h.TailDropped(mark, offset)
	}
	return err
}

func (w write) awaitEarlierPieces(ctx context.Context) error {
	var mayFollow bool
	w.f.inodes.with(w.h.inode, func(c *coherence.Inode) { mayFollow = c.MayFollowPiece(w.From) })
	if !mayFollow {
		return nil
	}
	// The earlier pieces may wait for the cell, so only the request's own timeout applies.
	kernel, id, unique := w.f.kernel, w.id, w.Unique
	return w.f.await(ctx, w.f.startNotifying(func() { kernel.AwaitEarlierAppends(id, unique) }))
}
