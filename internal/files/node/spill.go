package node

import (
	"context"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/node/blockmap"
	"strake/internal/files/node/volumes"
	"strake/internal/files/node/writebuf"
	"strake/internal/task"
)

const (
	// A cache in a full cell evicts one part in evictShare of its data, and gives the space evictDelay to come back.
	evictShare = 16
	evictDelay = 5 * time.Second
	// maxEmptyEvictions is how often a write may find nothing to evict before it fails.
	maxEmptyEvictions = 3
)

// spill gives the buffer addresses, and starts to write it. If it fails, the buffer stays. The caller holds busy.
func (f *file) spill(ctx context.Context) error { return f.spillAs(ctx, false) }

// spillAs is like spill. If durable is set, it uses WriteDurable, which saves the following flush a round trip.
func (f *file) spillAs(ctx context.Context, durable bool) error {
	if f.buffer.Len() == 0 {
		f.buffer.Discard()
		return nil
	}
	fs := f.fs
	blocks := files.Blocks(f.buffer.Len())
	tail := make([]byte, blocks*files.BlockSize-f.buffer.Len()) // the rest of the last block
	if err := f.readStored(ctx, tail, f.buffer.End()); err != nil {
		return err
	}
	if err := fs.flights.Acquire(ctx); err != nil {
		return err
	}
	v, address, err := fs.volumes.Allocate(ctx, blocks)
	if err != nil {
		fs.flights.Release(0, 0)
		return err
	}
	first := f.buffer.Start() / files.BlockSize
	data, free := f.buffer.Take()
	f.beginWrite(v, blockmap.Extent{Block: first, Count: blocks, Volume: v.Number(), Address: address, Dirty: true})
	write := func() {
		began := fs.cfg.RT.Now()
		err := fs.writeVolume(v, append(data, tail...), address, durable)
		free()
		fs.flights.Release(len(data), fs.cfg.RT.Now().Sub(began))
		f.endWrite(err)
	}
	started := fs.tasks.Go(write)
	if !started {
		write() // It fails, because the FS is closed.
	}
	return nil
}

// beginWrite maps an extent whose write is about to start. It takes over the caller's use of the volume.
func (f *file) beginWrite(v *volumes.Volume, e blockmap.Extent) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	f.remap(e.Block, e.End(), e)
	f.spills++
	f.inFlight++
	if slices.Contains(f.wrote, v) { // The file counts as one user.
		f.fs.volumes.Release(v)
	} else {
		f.wrote = append(f.wrote, v)
	}
}

// endWrite records the end of a write.
func (f *file) endWrite(err error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if err != nil {
		f.interrupt(errs.Wrap(err, "write inode %d", f.inode))
	}
	f.inFlight--
	if f.inFlight == 0 {
		task.Notify(f.drained)
	}
}

// remap unmaps a range of blocks, maps it to e unless that is empty, and returns how many blocks were mapped before.
// The caller holds mu.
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

// writeVolume writes blocks. In a full cell, a cache evicts until they fit or it is empty.
func (fs *FS) writeVolume(v *volumes.Volume, data []byte, address files.Address, durable bool) error {
	write := v.Handle().WriteAt
	if durable {
		write = v.Handle().WriteDurable
	}
	emptyEvictions := 0
	for {
		err := write(fs.ctx, data, address.Offset())
		mayEvict := fs.cache && errs.KindOf(err) == errs.NoSpace && emptyEvictions < maxEmptyEvictions
		if !mayEvict {
			return err
		}
		if fs.evictIfDue() != nil {
			emptyEvictions++
		}
		if fs.cfg.RT.Sleep(fs.ctx, time.Second) != nil {
			return err
		}
	}
}

// evictIfDue has a cache evict a part of its data, unless another write has just done so.
func (fs *FS) evictIfDue() error {
	fs.mu.Lock()
	now := fs.cfg.RT.Now()
	due := now.Sub(fs.evictedAt) >= evictDelay
	if due {
		fs.evictedAt = now
	}
	used := fs.usage.Used
	fs.mu.Unlock()
	if !due {
		return nil
	}
	const inFlight = writebuf.OwnFlights * writebuf.Big / files.BlockSize
	evict := &filespb.Evict{Blocks: max(used/evictShare, inFlight)}
	_, err := fs.call(fs.ctx, &filespb.Request{Op: &filespb.Request_Evict{Evict: evict}}, nil)
	return err
}
