package agent

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"strake/client"
	"strake/internal/errs"
	"strake/node/agent/cache"
	"strake/node/agent/cached"
	"strake/node/peers"
	wire "strake/proto/agent"
)

// progressEvery is how long one call of cache.prefetch waits for a prefetch with peers.
const progressEvery = 250 * time.Millisecond

// startPeers listens for other agents, if the configuration says so.
func (s *Server) startPeers(ctx context.Context) (err error) {
	switch {
	case s.cfg.PeerListen == "":
		return nil
	case s.cfg.CacheDir == "":
		return errs.New(errs.InvalidArgument, "listen for peers", "the agent has no cache").WithHint("give --cache-dir and --cache-size")
	}
	s.peers, err = peers.Start(ctx, peers.Config{Listen: s.cfg.PeerListen, Rate: s.cfg.PeerRate, Credentials: s.cell.Internal().Credentials(),
		Network: s.cfg.Client.Network, Log: s.log})
	return err
}

func (s *Server) closePeers() error {
	if s.peers == nil {
		return nil
	}
	return s.peers.Close()
}

// PeerAddress returns the address on which the agent listens for peers, or "" if it does not.
func (s *Server) PeerAddress() string {
	if s.peers == nil {
		return ""
	}
	return s.peers.Address()
}

// peerStats returns the counters of the exchange with peers. Its CellBytes covers all prefetches.
func (s *Server) peerStats(store cache.Stats) (stats peers.Stats) {
	if s.peers != nil {
		stats = s.peers.Stats()
	}
	stats.CellBytes += store.PrefetchedBytes
	return stats
}

// peerTag describes an open tag to package peers.
func (s *Server) peerTag(cell *client.Cell, tag *cached.Volume, class string) peers.Tag {
	name, id := tag.Name(), cell.Internal().TagID(tag.Volume)
	open := func(ctx context.Context) (*cached.Volume, error) {
		again, err := s.openCached(ctx, cell, name, class)
		if err == nil && cell.Internal().TagID(again.Volume) != id {
			return nil, errors.Join(errs.New(errs.NotFound, "open "+name, "it was removed and created again"), again.Close())
		}
		return again, err
	}
	pinned := func() bool {
		return slices.ContainsFunc(s.cache.store.Pins(), func(p cache.Pin) bool { return p.Name == pinPrefix(cell.Tenant())+name })
	}
	return peers.Tag{Cell: cell, Volume: tag, Class: class, Open: open, Pinned: pinned}
}

// openCached opens a snapshot behind the cache, which must be enabled.
func (s *Server) openCached(ctx context.Context, cell *client.Cell, name, class string) (*cached.Volume, error) {
	v, err := cell.Open(ctx, name, client.OpenOptions{Class: class})
	if err != nil {
		return nil, err
	}
	return s.cache.wrap(cell.Tenant(), v, idOf(cell, v), class).(*cached.Volume), nil
}

// offerPins serves the tags that were pinned before the agent started.
func (s *Server) offerPins(ctx context.Context) {
	if s.peers == nil || !s.cache.enabled() {
		return
	}
	for _, pin := range s.cache.store.Pins() {
		if err := s.offerPin(ctx, pin.Name); err != nil && ctx.Err() == nil {
			s.log.Debug("a pin is not offered to peers", "snapshot", pin.Name, "err", err) // it may be of a file system, or of a removed tag
		}
	}
}

func (s *Server) offerPin(ctx context.Context, pin string) (err error) {
	cell, name := s.cell, pin
	if tenant, rest, ok := strings.Cut(pin, ":"); ok {
		name = rest
		if tenant != s.cell.Tenant() {
			cell, err = s.cellOf(ctx, tenant)
		}
	}
	if err != nil || !isSnapshot(name) {
		return err
	}
	tag, err := s.openCached(ctx, cell, name, "")
	if err != nil {
		return err
	}
	defer tag.Close() // It is only read, so an error loses nothing.
	if !peers.IsTag(cell, tag) {
		return nil
	}
	if err := tag.Reserve(ctx, func([]cache.Key) error { return nil }); err != nil {
		return err
	}
	return s.peers.Offer(ctx, s.peerTag(cell, tag, ""))
}

// peerPrefetch is the prefetch with peers that runs for a handle. The zero value has none.
type peerPrefetch struct {
	mu       sync.Mutex      // held during a step
	running  *peers.Prefetch // guarded by mu
	reported peers.Progress  // guarded by mu: the sums of the steps so far
}

// step starts the prefetch if necessary, and returns its progress since the last step.
func (p *peerPrefetch) step(ctx context.Context, node *peers.Node, tag peers.Tag) (_ wire.Prefetched, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running == nil {
		if p.running, err = node.Prefetch(ctx, tag); err != nil {
			return wire.Prefetched{}, err
		}
		p.reported = peers.Progress{}
	}
	now, err := p.running.Wait(ctx, progressEvery)
	if now.Done || err != nil && ctx.Err() == nil {
		p.running.Close()
		p.running = nil
	}
	if err != nil {
		return wire.Prefetched{}, err
	}
	step := wire.Prefetched{CachedBytes: now.CachedBytes - p.reported.CachedBytes, PeerBytes: now.PeerBytes - p.reported.PeerBytes,
		FetchedBytes:    now.PeerBytes + now.CellBytes - p.reported.PeerBytes - p.reported.CellBytes,
		UnverifiedBytes: now.UnverifiedBytes, WithoutPeers: now.WithoutPeers, TotalBytes: tag.Volume.StoredBytes()}
	p.reported = now
	if now.Digest != nil {
		step.Digest = &wire.DigestProgress{DoneBytes: now.Digest.DoneBytes, TotalBytes: cmp.Or(now.Digest.TotalBytes, step.TotalBytes)}
	}
	if now.Done {
		step.Next = tag.Volume.Size()
	}
	return step, nil
}

func (p *peerPrefetch) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running != nil {
		p.running.Close()
		p.running = nil
	}
}
