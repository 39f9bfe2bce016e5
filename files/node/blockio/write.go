package blockio

import (
	"context"
	"time"

	"strake/files"
	"strake/files/node/volumes"
	"strake/files/node/writebuf"
	"strake/internal/errs"
	"strake/proto/filespb"
)

const (
	// A cache in a full cell evicts 1/evictShare of its data, and then waits evictDelay for the space to be
	// freed.
	evictShare = 16
	evictDelay = 5 * time.Second
	// maxEmptyEvictions is how often a write may find nothing to evict before it fails.
	maxEmptyEvictions = 3
	// overdraftTries is how often a write asks for the margin. The permission can end while the write waits, or with
	// the leader's term.
	overdraftTries = 3
	overdraftPoll  = 100 * time.Millisecond
)

// Write writes blocks that the node has accepted from a program. If there is no space, it uses the margin, and a cache
// evicts files.
func (b *IO) Write(v *volumes.Volume, data []byte, address files.Address, durable bool) error {
	method := v.Handle().WriteAt
	if durable {
		method = v.Handle().WriteDurable
	}
	write := func() error { return method(b.cfg.Tasks.Context(), data, address.Offset()) }
	if b.cfg.Evicts {
		return b.writeOrEvict(write)
	}
	err := write()
	for try := 0; try < overdraftTries && errs.KindOf(err) == errs.NoSpace; try++ {
		err = b.writeToMargin(v, write, err)
	}
	return err
}

// writeToMargin repeats a write that was refused, with the leader's permission to use the margin.
func (b *IO) writeToMargin(v *volumes.Volume, write func() error, refusal error) error {
	b.countOverdraft(1, refusal)
	defer b.countOverdraft(-1, refusal)
	if b.cfg.Volumes.Overdraw(b.cfg.Tasks.Context(), v) != nil {
		return refusal
	}
	return write()
}

func (b *IO) countOverdraft(change int, refusal error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.overdrafts += change
	b.overdrawnUntil, b.refusal = b.cfg.Tasks.RT.Now().Add(files.OverdraftTime), refusal
}

// AwaitOwnSpace keeps a write that is not accepted yet out of the margin. It waits until the node's overdrafts have
// ended, and fails with the cell's refusal if there is no other room meanwhile.
func (b *IO) AwaitOwnSpace(ctx context.Context) error {
	for {
		b.mu.Lock()
		overdrawn := b.overdrafts > 0 || b.cfg.Tasks.RT.Now().Before(b.overdrawnUntil)
		room, refusal := b.cfg.Conn.LastUsage().Room, b.refusal
		b.mu.Unlock()
		switch {
		case !overdrawn:
			return nil
		case room == 0:
			return refusal
		}
		if err := b.cfg.Tasks.RT.Sleep(ctx, overdraftPoll); err != nil {
			return err
		}
	}
}

// writeOrEvict repeats a cache's write, and evicts files until it fits or the cache is empty.
func (b *IO) writeOrEvict(write func() error) error {
	emptyEvictions := 0
	for {
		err := write()
		mayEvict := errs.KindOf(err) == errs.NoSpace && emptyEvictions < maxEmptyEvictions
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
