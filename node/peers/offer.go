package peers

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"strake/client/peering"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/node/agent/cached"
)

const (
	// linger is how long a tag that is not pinned stays on offer after its last use.
	linger = 10 * time.Minute
	// checkEvery is how often an offer checks whether it is still wanted.
	checkEvery = 30 * time.Second
)

// offer is a tag that the node fetches or has, for one tenant.
type offer struct {
	node   *Node
	id     layout.SnapshotID
	tag    Tag // without its Volume
	volume *handle
	stop   context.CancelFunc
	ended  <-chan struct{} // closed by stop

	joined  chan struct{} // closed once members is set
	members *peering.Membership
	fetched chan struct{} // closed when the prefetch has ended

	users int // guarded by node.mu: the open Prefetches

	mu       sync.Mutex // guards all below
	progress Progress
	err      error           // why the prefetch failed
	leaves   map[int64]*leaf // by number; nil unless a prefetch with peers is running
	lastUsed time.Time
}

// use returns the offer of a tag, which it starts if necessary. complete says that the cache has all of the tag.
func (n *Node) use(tag Tag, complete bool) (*offer, error) {
	id := tag.Cell.Internal().TagID(tag.Volume.Volume)
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return nil, errs.New(errs.Closed, "", "the agent is stopping")
	}
	if i := slices.IndexFunc(n.offers[id], func(o *offer) bool { return o.tag.Cell.Tenant() == tag.Cell.Tenant() }); i >= 0 {
		o := n.offers[id][i]
		if complete || !isClosed(o.fetched) {
			o.users++
			o.touch()
			return o, nil
		}
		n.withdrawLocked(o) // a part of the tag was evicted
	}
	ctx, stop := context.WithCancel(context.Background())
	stored := tag.Volume.Stored()
	tag.Volume = nil
	o := &offer{node: n, id: id, tag: tag, volume: newHandle(tag.Open), stop: stop, ended: ctx.Done(),
		joined: make(chan struct{}), fetched: make(chan struct{}), users: 1}
	n.offers[id] = append(n.offers[id], o)
	if complete {
		o.finish(nil)
	}
	n.running.Go(func() { o.run(ctx, stored) })
	return o, nil
}

// leave ends a use of an offer. The last one cancels a prefetch that is still running.
func (n *Node) leave(o *offer) {
	n.mu.Lock()
	defer n.mu.Unlock()
	o.users--
	if o.users == 0 && !isClosed(o.fetched) {
		n.withdrawLocked(o)
	}
}

// withdraw ends an offer.
func (n *Node) withdraw(o *offer) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.withdrawLocked(o)
}

func (n *Node) withdrawLocked(o *offer) {
	o.stop()
	n.offers[o.id] = slices.DeleteFunc(n.offers[o.id], func(other *offer) bool { return other == o })
	if len(n.offers[o.id]) == 0 {
		delete(n.offers, o.id)
	}
}

// find returns an offer of a tag, or nil. If several tenants have one, it prefers one that is complete.
func (n *Node) find(id layout.SnapshotID) *offer {
	n.mu.Lock()
	defer n.mu.Unlock()
	offers := n.offers[id]
	if len(offers) == 0 {
		return nil
	}
	return offers[max(0, slices.IndexFunc(offers, func(o *offer) bool { return isClosed(o.fetched) }))]
}

// run is the life of an offer.
func (o *offer) run(ctx context.Context, stored []cached.Window) {
	defer o.close()
	var err error
	if isClosed(o.fetched) {
		err = o.joinComplete(ctx)
	} else {
		err = o.fetch(ctx, stored)
		o.finish(err)
	}
	if err != nil || o.members == nil {
		return
	}
	o.members.SetComplete(true)
	for task.Real.Sleep(ctx, checkEvery) == nil {
		idle := o.idle()
		if idle >= checkEvery {
			o.volume.closeIfUnused(ctx)
		}
		if idle >= linger && !o.tag.Pinned() {
			return
		}
	}
}

// joinComplete announces a tag that needs no prefetch, and so no digest.
func (o *offer) joinComplete(ctx context.Context) error {
	volume, release, err := o.volume.use(ctx)
	if err == nil {
		err = o.join(ctx, volume, true)
		release()
	}
	if err != nil && ctx.Err() == nil {
		o.node.log.Warn("cannot offer a tag to peers", "snapshot", o.id, "err", err)
	}
	return err
}

// join outlasts the end of a session. After a partition, that could otherwise send many agents to the cell at once.
func (o *offer) join(ctx context.Context, volume *cached.Volume, complete bool) error {
	err := o.tag.Cell.Internal().Session().RideOut(ctx, "join the peers of", volume.Name(), func() (err error) {
		o.members, err = peering.Join(ctx, o.tag.Cell, volume.Volume, o.node.address, complete)
		if errors.Is(err, errs.LeaseLost) { // the client opens another session
			return errs.New(errs.Unavailable, "", "%v", err)
		}
		return err
	})
	if err == nil {
		close(o.joined)
	}
	return err
}

// finish records the end of the prefetch.
func (o *offer) finish(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.progress.Done, o.err, o.leaves, o.lastUsed = err == nil, err, nil, time.Now()
	close(o.fetched)
}

func (o *offer) close() {
	o.node.withdraw(o)
	if o.members != nil {
		o.members.Close()
	}
	o.volume.close()
}

func (o *offer) touch() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.lastUsed = time.Now()
}

func (o *offer) idle() time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	return time.Since(o.lastUsed)
}

// transferOf returns the transfer of the leaf at an offset, or nil if the prefetch has nothing more to do there.
func (o *offer) transferOf(off int64) *transfer {
	o.mu.Lock()
	defer o.mu.Unlock()
	if l := o.leaves[off/peering.LeafBytes]; l != nil {
		return l.transfer
	}
	return nil
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}
