package openfile

import (
	"context"
	"time"

	"strake/files"
	"strake/files/node/blockio"
	"strake/files/node/writebuf"
)

// Only a data volume can tell whether the cell and the tenant's quota have space for a write. So the node buffers
// writes only up to a part of the room that the name server has last reported. It stores any other write before
// accepting it. If buffered data is refused all the same, because others have taken the room, blockio.IO.Write uses the margin.

// In each roomPeriod, a node buffers at most 1/roomShare of the room. A report is about two periods old.
const (
	roomShare  = 4
	roomPeriod = 500 * time.Millisecond
)

// roomTaken counts the blocks that the node has buffered in the current period.
type roomTaken struct {
	blocks uint64
	since  time.Time
}

// storeRefused fails while the file has changes for which not even the margin had space. The caller holds busy.
func (f *file) storeRefused(ctx context.Context) error {
	f.table.mu.Lock()
	wasRefused := isRefusal(f.interrupted)
	f.table.mu.Unlock()
	if !wasRefused {
		return nil
	}
	if err := f.replay(ctx); isRefusal(err) {
		return err
	}
	return ctx.Err() // The redo log covers any other failure.
}

// takeRoom reports whether a write of a range of bytes may be buffered. A cache makes room by evicting files. The caller holds busy.
func (f *file) takeRoom(off, end uint64) bool {
	first := off / files.BlockSize
	if f.buffer.Len() > 0 && f.buffer.Start() <= off && off <= f.buffer.End() { // The buffer's blocks are counted already.
		first = min(files.Blocks(f.buffer.End()), files.Blocks(end))
	}
	blocks := files.Blocks(end) - first
	t := f.table
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := t.RT.Now(); now.Sub(t.room.since) >= roomPeriod {
		t.room = roomTaken{since: now}
	}
	fits := blocks == 0 || t.room.blocks+blocks <= t.Conn.LastUsage().Room/roomShare
	if !t.IsCache && !fits {
		return false
	}
	t.room.blocks += blocks
	return true
}

// writeThrough accepts each part of a write only once its blocks are stored. The caller holds busy.
func (f *file) writeThrough(ctx context.Context, p []byte, off uint64) (n int, err error) {
	for n < len(p) && err == nil {
		var written int
		written, err = f.writePartThrough(ctx, p[n:min(len(p), n+writebuf.Big)], off+uint64(n))
		n += written
	}
	return n, err
}

func (f *file) writePartThrough(ctx context.Context, p []byte, off uint64) (int, error) {
	stored, err := f.storeAside(ctx, p, off)
	if err == nil {
		defer stored.Release()
	}
	switch {
	case isRefusal(err) || err != nil && ctx.Err() != nil:
		return 0, err
	case err != nil || f.isInterrupted(): // The redo log covers any other failure, as it does for a buffered write.
		return f.accept(ctx, p, off, nil)
	}
	return f.accept(ctx, p, off, stored)
}

// storeAside stores the blocks that a write would change, and leaves the file's content as it is.
func (f *file) storeAside(ctx context.Context, p []byte, off uint64) (*blockio.Staged, error) {
	if err := f.table.Blocks.AwaitOwnSpace(ctx); err != nil {
		return nil, err
	}
	if err := f.replay(ctx); err != nil {
		return nil, err
	}
	if err := f.spill(ctx); err != nil {
		return nil, err
	}
	head, end := off%files.BlockSize, off+uint64(len(p))
	data := make([]byte, files.Blocks(head+uint64(len(p)))*files.BlockSize)
	if err := f.readStored(ctx, data[:head], off-head); err != nil {
		return nil, err
	}
	tail := data[int(head)+copy(data[head:], p):]
	if err := f.readStored(ctx, tail, end); err != nil {
		return nil, err
	}
	return f.table.Blocks.Stage(ctx, data)
}
