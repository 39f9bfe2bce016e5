package mount

import (
	"context"
	"math"
	"slices"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/internal/files/node"
	"strake/internal/fusemount"
	"strake/internal/task"
)

// The kernel appends at the size that it holds (K1), which is wrong after another node has appended. So the mount appends at
// the end that the node knows, and then corrects the kernel's pages and size.

// orderWait bounds how long a piece of a direct append waits for one that seems to come before it.
const orderWait = time.Second

// appends is the part of an inode that puts the pieces of direct appends in order (K4). It is guarded by inodes.mu.
type appends struct {
	appending  []uint64      // the kernel's offsets of the pieces in flight
	nextAppend uint64        // the kernel's offset after the last piece
	appended   chan struct{} // closed after the next piece; nil unless one waits for that
}

// allowsDirectAppends reports whether descriptors can get direct I/O. Any that can read may be mapped, which older kernels
// refuse with direct I/O.
func (f *fileSystem) allowsDirectAppends() bool {
	return f.fs.UsesLeases() && f.kernel.Offers(fuse.CAP_DIRECT_IO_ALLOW_MMAP)
}

// bypassesPages reports whether a new descriptor gets direct I/O. An append then comes in one request, and never lands in the
// wrong pages. But a read through the pages could find the zeros after an earlier end (K10). So a file never has both a
// descriptor that writes directly and one that reads through the pages, and the earlier one decides. The caller holds mu.
func (in *inode) bypassesPages(h *handle) bool {
	if h.flags&syscall.O_APPEND != 0 && h.Writable() {
		return !slices.ContainsFunc(in.handles, func(other *handle) bool { return other.reads() && !other.direct })
	}
	return h.reads() && slices.ContainsFunc(in.writers, func(other *handle) bool { return other.direct })
}

// mayContinue reports whether the kernel may have cut an append after a piece. It does so at the largest size of a request, and
// for a buffered write also after a first, partial page.
func (f *fileSystem) mayContinue(in *fuse.WriteIn, direct bool) bool {
	page, size := uint64(f.fs.PageSize()), uint64(in.Size)
	fillsRequest := size+page > fusemount.MaxRequest
	endsPartialPage := !direct && size < page && (in.Offset+size)%page == 0
	return fillsRequest || endsPartialPage
}

// appendBuffered appends a piece that the kernel has put into its pages. writtenBack is what the piece has waited for.
func (f *fileSystem) appendBuffered(ctx context.Context, h *handle, in *fuse.WriteIn, data []byte, writtenBack <-chan struct{}) (int, error) {
	more := f.mayContinue(in, false)
	off, n, err := h.AppendPiece(ctx, node.Piece{Data: data, More: more, Copied: true, Offset: in.Offset})
	if err != nil {
		return n, err
	}
	if off == in.Offset {
		return n, f.finishWrite(ctx, h, in, data, writtenBack)
	}
	if f.inodes.mayHavePages(h) { // The wrong pages must go before the kernel's size covers them.
		written := byteRange{in.Offset, in.Offset + uint64(n)}
		lockedFrom := f.firstLocked(written)
		f.dropPages(ctx, in.NodeId, byteRange{written.from, lockedFrom}, unlockedWait, stalePages)
		f.dropPages(ctx, in.NodeId, byteRange{lockedFrom, written.to}, doubtfulWait, lockedPage)
	}
	if !more {
		f.refresh(h)
	}
	return n, nil
}

// appendDirect appends a piece that has bypassed the kernel's pages.
func (f *fileSystem) appendDirect(ctx context.Context, h *handle, in *fuse.WriteIn, data []byte) (int, error) {
	done, inOrder := f.inodes.awaitEarlierPieces(ctx, h, in)
	defer done()
	if !inOrder {
		f.waits.expire(reorderedAppend, in.NodeId)
	}
	off, n, err := h.AppendPiece(ctx, node.Piece{Data: data, More: f.mayContinue(in, true)})
	if err != nil {
		return n, err
	}
	if f.inodes.mayHavePages(h) {
		f.dropPages(ctx, in.NodeId, byteRange{min(off, in.Offset), math.MaxInt64}, unlockedWait, stalePages)
	}
	if off > in.Offset { // The reply raises the kernel's size too little, so a read could end before the append.
		_ = f.await(ctx, f.refresh(h)) // The append has succeeded, whether or not its process still waits.
	}
	return n, nil
}

// awaitEarlierPieces waits until it is the turn of a piece of a direct append. The caller must call done after it.
// It reports false if it has given up on an earlier piece.
func (c *inodes) awaitEarlierPieces(ctx context.Context, h *handle, piece *fuse.WriteIn) (done func(), inOrder bool) {
	in, offset, end := h.inode, piece.Offset, piece.Offset+uint64(piece.Size)
	c.mu.Lock()
	defer c.mu.Unlock()
	in.appending = append(in.appending, offset)
	for deadline := c.rt.Now().Add(orderWait); c.comesLater(in, h, offset, deadline) && ctx.Err() == nil; {
		if in.appended == nil {
			in.appended = make(chan struct{})
		}
		appended := in.appended
		c.mu.Unlock()
		task.WaitFor(ctx, c.rt, appended, orderWait)
		c.mu.Lock()
	}
	inOrder = !c.comesLater(in, h, offset, c.rt.Now().Add(orderWait))
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		i := slices.Index(in.appending, offset)
		in.appending = slices.Delete(in.appending, i, i+1)
		in.nextAppend = end
		if in.appended != nil {
			close(in.appended)
			in.appended = nil
		}
	}, inOrder
}

// comesLater reports whether a piece at an offset follows one that is in flight, or until a deadline one that has yet to arrive.
func (c *inodes) comesLater(in *inode, h *handle, offset uint64, deadline time.Time) bool {
	if slices.Min(in.appending) < offset {
		return true
	}
	if offset == in.nextAppend {
		return false
	}
	a, _ := h.Attr()
	return offset > max(a.Size, in.attr.Size) && c.rt.Now().Before(deadline)
}
