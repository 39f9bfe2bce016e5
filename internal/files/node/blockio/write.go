package blockio

import (
	"time"

	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/node/volumes"
	"strake/internal/files/node/writebuf"
)

const (
	// A cache in a full cell evicts 1/evictShare of its data, and then waits evictDelay for the space to be
	// freed.
	evictShare = 16
	evictDelay = 5 * time.Second
	// maxEmptyEvictions is how often a write may find nothing to evict before it fails.
	maxEmptyEvictions = 3
)

// Write writes blocks. In a full cell, a cache evicts until they fit or it is empty.
func (b *IO) Write(v *volumes.Volume, data []byte, address files.Address, durable bool) error {
	write := v.Handle().WriteAt
	if durable {
		write = v.Handle().WriteDurable
	}
	emptyEvictions := 0
	for {
		err := write(b.cfg.Tasks.Context(), data, address.Offset())
		mayEvict := b.cfg.Evicts && errs.KindOf(err) == errs.NoSpace && emptyEvictions < maxEmptyEvictions
		if !mayEvict {
			return err
		}
		if b.evictIfDue() != nil {
			emptyEvictions++
		}
		if b.cfg.Tasks.RT.Sleep(b.cfg.Tasks.Context(), time.Second) != nil {
			return err
		}
	}
}

// evictIfDue makes a cache evict a part of its data, unless another write has just done so.
func (b *IO) evictIfDue() error {
	b.mu.Lock()
	now := b.cfg.Tasks.RT.Now()
	due := now.Sub(b.evictedAt) >= evictDelay
	if due {
		b.evictedAt = now
	}
	used := b.cfg.Conn.LastUsage().Used
	b.mu.Unlock()
	if !due {
		return nil
	}
	const inFlight = writebuf.OwnFlights * writebuf.Big / files.BlockSize
	evict := &filespb.Evict{Blocks: max(used/evictShare, inFlight)}
	_, err := b.cfg.Conn.Call(b.cfg.Tasks.Context(), &filespb.Request{Op: &filespb.Request_Evict{Evict: evict}}, nil)
	return err
}
