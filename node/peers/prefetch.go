package peers

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client/peering"
	"strake/internal/errs"
	"strake/node/agent/cached"
	"strake/node/peers/route"
)

// Progress is the state of a prefetch.
type Progress struct {
	// Digest is set while the prefetch waits for the tag's digest.
	Digest *peering.Progress
	// WithoutPeers says why the prefetch reads only from the cell. It is empty if it may use peers.
	WithoutPeers string
	// These count the data that readers can find in the cache, by its source.
	CachedBytes, PeerBytes, CellBytes int64
	// UnverifiedBytes belong to leaves that are not complete. The number falls if a leaf is rejected.
	UnverifiedBytes int64
	Done            bool
}

// Prefetch is a caller's interest in the prefetch of a tag. All callers of one tenant share the work and its Progress.
type Prefetch struct {
	offer *offer
	had   *Progress // the result, if there was nothing to fetch
	leave func()
}

// Prefetch starts to fetch a tag into the cache, or joins the prefetch that is running. Close must follow.
func (n *Node) Prefetch(ctx context.Context, tag Tag) (*Prefetch, error) {
	complete, err := tag.Volume.Holds(ctx)
	if err != nil {
		return nil, err
	}
	o, err := n.use(tag, complete)
	if err != nil {
		return nil, err
	}
	p := &Prefetch{offer: o, leave: sync.OnceFunc(func() { n.leave(o) })}
	if complete {
		p.had = &Progress{CachedBytes: tag.Volume.StoredBytes(), Done: true}
	}
	return p, nil
}

// Offer serves a tag to peers if the cache has all of it.
func (n *Node) Offer(ctx context.Context, tag Tag) error {
	complete, err := tag.Volume.Holds(ctx)
	if err != nil || !complete {
		return err
	}
	o, err := n.use(tag, true)
	if err == nil {
		n.leave(o)
	}
	return err
}

// Wait returns the progress once the prefetch has ended, or after a timeout.
func (p *Prefetch) Wait(ctx context.Context, timeout time.Duration) (Progress, error) {
	if p.had != nil {
		select { // so that an agent which starts next finds this one
		case <-p.offer.joined:
		case <-p.offer.ended:
		case <-time.After(timeout):
		}
		return *p.had, nil
	}
	select {
	case <-p.offer.fetched:
	case <-time.After(timeout):
	case <-ctx.Done():
		return Progress{}, ctx.Err()
	}
	o := p.offer
	o.mu.Lock()
	defer o.mu.Unlock()
	progress := o.progress
	for _, l := range o.leaves {
		if l.transfer != nil {
			progress.UnverifiedBytes += l.transfer.state().bytes
		}
	}
	return progress, o.err
}

// Close cancels the prefetch, unless it has ended or another caller waits for it.
func (p *Prefetch) Close() { p.leave() }

// leaf is a leaf of the digest that has stored data.
type leaf struct {
	index   uint64 // among those leaves
	windows []cached.Window
	hash    *peering.Leaf // nil if it holds only zeros

	transfer *transfer // guarded by offer.mu; nil once the leaf is in the cache
}

// leavesOf cuts a tag's stored windows at the boundaries of leaves, and returns the leaves by their numbers.
func leavesOf(stored []cached.Window, digest peering.Digest) map[int64]*leaf {
	leaves := map[int64]*leaf{}
	for _, w := range stored {
		for w.Len() > 0 {
			number := w.Offset / peering.LeafBytes
			if leaves[number] == nil {
				leaves[number] = &leaf{index: uint64(len(leaves)), transfer: newTransfer()}
			}
			end := min(w.End, (number+1)*peering.LeafBytes)
			leaves[number].windows = append(leaves[number].windows, cached.Window{Offset: w.Offset, End: end})
			w.Offset = end
		}
	}
	for i, hash := range digest.Leaves {
		if l := leaves[int64(hash.Number)]; l != nil {
			l.hash = &digest.Leaves[i]
		}
	}
	return leaves
}

// fetch runs the offer's prefetch.
func (o *offer) fetch(ctx context.Context, stored []cached.Window) error {
	volume, release, err := o.volume.use(ctx)
	if err != nil {
		return err
	}
	defer release()
	digest, err := peering.AwaitDigest(ctx, o.tag.Cell, volume.Volume, func(p peering.Progress) {
		o.update(func(progress *Progress) { progress.Digest = &p })
	})
	o.update(func(progress *Progress) { progress.Digest = nil })
	if errors.Is(err, peering.ErrNoDigest) {
		return o.fetchWithoutPeers(ctx, volume, stored, err)
	}
	if err != nil {
		return err
	}
	leaves := leavesOf(stored, digest)
	o.mu.Lock()
	o.leaves = leaves
	o.mu.Unlock()
	if err := o.join(ctx, volume, false); err != nil {
		return o.fetchWithoutPeers(ctx, volume, stored, err)
	}
	f := &fetcher{offer: o, volume: volume, class: o.className(ctx, volume), sources: newSources(o.members)}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(route.Width)
	for _, number := range slices.Sorted(maps.Keys(leaves)) {
		group.Go(func() error { return errs.Wrap(f.fetchLeaf(ctx, leaves[number]), "leaf %d", number) })
	}
	return group.Wait()
}

// fetchWithoutPeers reads a tag from the cell as an agent without peers does.
func (o *offer) fetchWithoutPeers(ctx context.Context, volume *cached.Volume, stored []cached.Window, why error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	o.node.log.Warn("prefetching without peers", "snapshot", volume.Name(), "err", why)
	o.update(func(progress *Progress) { progress.WithoutPeers = why.Error() })
	for runs := range slices.Chunk(cached.Shuffled(cached.Runs(stored)), 2*cached.RunsInFlight) {
		if err := o.fill(ctx, volume, slices.Concat(runs...)); err != nil {
			return err
		}
	}
	return nil
}

// fill reads windows from the cell, which needs no verification.
func (o *offer) fill(ctx context.Context, volume *cached.Volume, windows []cached.Window) error {
	done, err := volume.Fill(ctx, o.tag.Class, windows)
	if err != nil {
		return err
	}
	o.update(func(progress *Progress) {
		progress.CachedBytes += done.CachedBytes
		progress.CellBytes += done.FetchedBytes
	})
	return nil
}

func (o *offer) update(change func(*Progress)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	change(&o.progress)
}
