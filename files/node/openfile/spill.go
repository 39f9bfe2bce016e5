package openfile

import (
	"context"
	"slices"

	"strake/files"
	"strake/files/node/blockmap"
	"strake/files/node/volumes"
	"strake/internal/errs"
	"strake/internal/task"
)

// spill allocates addresses for the buffer, and starts to write it to a data volume. If it fails, the
// buffer is unchanged. The caller holds busy.
func (f *file) spill(ctx context.Context) error { return f.spillAs(ctx, false) }

// spillAs is like spill. If durable is set, it uses WriteDurable, which saves the following flush a round trip.
func (f *file) spillAs(ctx context.Context, durable bool) error {
	if f.buffer.Len() == 0 {
		f.buffer.Discard()
		return nil
	}
	t := f.table
	blocks := files.Blocks(f.buffer.Len())
	tail := make([]byte, blocks*files.BlockSize-f.buffer.Len()) // the rest of the last block
	if err := f.readStored(ctx, tail, f.buffer.End()); err != nil {
		return err
	}
	if err := t.Flights.Acquire(ctx); err != nil {
		return err
	}
	v, address, err := t.Volumes.Allocate(ctx, blocks)
	if err != nil {
		t.Flights.Release(0, 0)
		return err
	}
	first := f.buffer.Start() / files.BlockSize
	data, free := f.buffer.Take()
	f.beginWrite(v, blockmap.Extent{Block: first, Count: blocks, Volume: v.Number(), Address: address, Dirty: true})
	write := func() {
		began := t.RT.Now()
		err := t.Blocks.Write(v, append(data, tail...), address, durable)
		free()
		t.Flights.Release(len(data), t.RT.Now().Sub(began))
		f.endWrite(err)
	}
	started := t.Tasks.Go(write)
	if !started {
		write() // It fails, because the node is closed.
	}
	return nil
}

// beginWrite maps an extent whose write is about to start. It takes over the caller's use of the volume.
func (f *file) beginWrite(v *volumes.Volume, e blockmap.Extent) {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	f.remap(e.Block, e.End(), e)
	f.spills++
	f.inFlight++
	if slices.Contains(f.wrote, v) { // The file counts as one user.
		f.table.Volumes.Release(v)
	} else {
		f.wrote = append(f.wrote, v)
	}
}

// endWrite records the end of a write.
func (f *file) endWrite(err error) {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	if err != nil {
		f.interrupt(errs.Wrap(err, "write inode %d", f.inode))
	}
	f.inFlight--
	if f.inFlight == 0 {
		task.Notify(f.drained)
	}
}

// remap unmaps a range of blocks, maps it to e unless e is empty, and returns how many blocks were mapped
// before. The caller holds mu.
func (f *file) remap(from, to uint64, e blockmap.Extent) (unmapped int64) {
	if !f.committed.forked {
		f.extents = slices.Clone(f.extents)
		f.committed.forked = true
	}
	for _, old := range f.extents.Replace(from, to, e) {
		unmapped += int64(old.Count)
		if old.Dirty {
			f.dropped = append(f.dropped, old)
		}
	}
	return unmapped
}
