package mount

import (
	"context"
	"slices"

	"strake/files"
	"strake/files/coherence"
	"strake/files/fusemount"
	"strake/internal/errs"
)

// maxWriteBack bounds the bytes of mapped pages that the mount has accepted and not written yet.
// Beyond it, the kernel waits.
const maxWriteBack = 256 << 20

// writeBack accepts pages of a shared mapping, and writes them in the background, in the order of
// their arrival.
//
// The kernel waits for such a request in close, munmap and exit, where it ignores signals. The
// request names no process either, so the mount could not tell when to give up. It must therefore
// not wait for the cell.
func (f *fileSystem) writeBack(h *handle, data []byte, offset uint64) {
	bytes := int64(len(data))
	_ = f.writeBackRoom.Acquire(context.Background(), bytes) // It fails only if its context ends.
	data = slices.Clone(data)
	done := make(chan struct{})
	earlier := f.inodes.queue(h, done)
	f.recordFile(h.inode)
	f.background.Run(func() {
		defer f.writeBackRoom.Release(bytes)
		defer close(done)
		_ = f.await(context.Background(), earlier)
		if err := f.applyWriteBack(h, data, offset); err != nil && h.Err() == nil {
			h.Fail(err)
		}
		f.refreshSoon(h)
	})
}

func (f *fileSystem) applyWriteBack(h *handle, data []byte, offset uint64) error {
	// The request names no process. The most likely one is the process that opened the file.
	ctx := fusemount.WithThread(context.Background(), h.opener)
	_ = h.inode.applying.Acquire(ctx) // It fails only if its context ends.
	defer h.inode.applying.Release()
	var ok bool
	f.inodes.with(h.inode, func(c *coherence.Inode) { ok = c.WriteBack(data, offset) })
	if !ok {
		return errs.New(errs.Conflict, "", "a mapped page from offset %d on may lack a write that has returned", offset).
			WithHint("do not change one page with write and through a mapping at the same time")
	}
	return h.WriteBack(ctx, data, offset)
}

// queue makes later requests wait for done, and returns the channel of the previous write-back, or nil.
func (c *inodes) queue(h *handle, done chan struct{}) (earlier <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	earlier = h.inode.writtenBack
	h.inode.writtenBack = done
	return earlier
}

// writtenBack returns what a request without a handle must wait for before it uses a file's
// content, or nil.
func (c *inodes) writtenBack(number files.Inode) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.held(number).writtenBack
}

// ready waits until a request can use the content of a handle's file.
func (f *fileSystem) ready(ctx context.Context, h *handle) error {
	return f.await(ctx, f.inodes.used(h))
}

// await waits until a channel is closed, unless it is nil.
func (f *fileSystem) await(ctx context.Context, done <-chan struct{}) error {
	if done == nil {
		return nil
	}
	return f.rt.Wait(ctx, done)
}
