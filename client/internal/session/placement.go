package session

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
)

const (
	// maxPlacements limits the cache. Beyond it, arbitrary entries are evicted.
	maxPlacements = 1 << 17
	// firstTimeout limits the first lookup of a segment. There is no other way to find its
	// shards, so the timeout outlasts the election that follows a hung leader.
	firstTimeout = 30 * time.Second
	// refreshTimeout limits the lookup of a cached segment. A read can use other shards.
	refreshTimeout = 2 * time.Second
	// maxLookup limits the segments of one request.
	maxLookup = 256
)

// addressBackoff spaces the lookups of one unreachable server's address.
var addressBackoff = task.Backoff{First: 250 * time.Millisecond, Max: 30 * time.Second}

// Address says how to reach a chunk server.
type Address struct {
	Data, Control string
	Up            bool
}

// Placements caches the placements of segments and the addresses of servers. An entry may
// be stale. A reader calls Refresh when a chunk server answers not-here, and
// [Session.Recheck] when it does not answer. It is safe for concurrent use.
type Placements struct {
	rt   task.Runtime
	meta Meta

	mu       sync.Mutex // guards all below
	segments map[layout.SegmentID]*Segment
	servers  map[layout.ServerID]Address
	lookups  map[layout.ServerID]addressLookups
}

// addressLookups counts the lookups that found a server's address unchanged.
type addressLookups struct {
	count int
	next  time.Time // the earliest time for another
}

func newPlacements(rt task.Runtime, meta Meta) *Placements {
	return &Placements{rt: rt, meta: meta, segments: map[layout.SegmentID]*Segment{},
		servers: map[layout.ServerID]Address{}, lookups: map[layout.ServerID]addressLookups{}}
}

// Segment returns a segment, from the metadata service if it is not cached.
func (p *Placements) Segment(ctx context.Context, id layout.SegmentID) (*Segment, error) {
	if s := p.cached(id); s != nil {
		return s, nil
	}
	s, err := p.lookUp(ctx, firstTimeout, id)
	if err != nil {
		return nil, unlocated{err}
	}
	return s, nil
}

type unlocated struct{ error }

func (u unlocated) Unwrap() error { return u.error }

// Unlocated reports whether err is a failure to look up a segment. Such an error says
// nothing about the segment's shards.
func Unlocated(err error) bool { return errors.As(err, &unlocated{}) }

func (p *Placements) cached(id layout.SegmentID) *Segment {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.segments[id]
}

// Address returns a server's address, or false if the server is unknown.
func (p *Placements) Address(id layout.ServerID) (Address, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	a, ok := p.servers[id]
	return a, ok
}

// Describe names a chunk server in messages.
func (p *Placements) Describe(id layout.ServerID) string {
	a, _ := p.Address(id)
	return fmt.Sprintf("chunk server %d at %s", id, a.Data)
}

// Down returns the shards of a segment whose servers the metadata service considers down.
func (p *Placements) Down(s *Segment) (shards layout.Mask) {
	for i, at := range s.Shards {
		if a, known := p.Address(at.Server); known && !a.Up {
			shards = shards.With(layout.ShardIndex(i))
		}
	}
	return shards
}

// Refresh looks a segment up again. It returns NotFound if the segment was freed.
func (p *Placements) Refresh(ctx context.Context, id layout.SegmentID) (*Segment, error) {
	return p.lookUp(ctx, refreshTimeout, id)
}

// RefreshAll looks segments up, and evicts those that were freed.
func (p *Placements) RefreshAll(ctx context.Context, list []layout.SegmentID) error {
	for part := range slices.Chunk(list, maxLookup) {
		if _, err := p.lookUpAll(ctx, refreshTimeout, part); err != nil {
			return err
		}
	}
	return nil
}

// recheck is RefreshAll, and reports whether a cached placement has changed.
func (p *Placements) recheck(ctx context.Context, list []layout.SegmentID) (moved bool) {
	var before []*Segment
	for _, id := range list {
		if s := p.cached(id); s != nil {
			before = append(before, s)
		}
	}
	return p.RefreshAll(ctx, list) == nil && slices.ContainsFunc(before, p.Outdated)
}

// Outdated reports whether a later lookup found that s has moved or was freed.
func (p *Placements) Outdated(s *Segment) bool {
	now := p.cached(s.ID)
	return now == nil || !slices.Equal(now.Shards, s.Shards)
}

func (p *Placements) lookUp(ctx context.Context, timeout time.Duration, id layout.SegmentID) (*Segment, error) {
	found, err := p.lookUpAll(ctx, timeout, []layout.SegmentID{id})
	if err == nil && found[id] == nil {
		return nil, errs.New(errs.NotFound, "", "segment %d no longer exists", id)
	}
	return found[id], errs.Wrap(err, "locate segment %d", id)
}

func (p *Placements) lookUpAll(ctx context.Context, timeout time.Duration, list []layout.SegmentID) (map[layout.SegmentID]*Segment, error) {
	ctx, cancel := p.rt.WithTimeout(ctx, timeout)
	defer cancel()
	r, err := Do(ctx, p.meta, pb.MetaClient.GetSegments, &pb.GetSegmentsRequest{Ids: IDs(list)})
	if err != nil {
		return nil, err
	}
	found := map[layout.SegmentID]*Segment{}
	for _, s := range p.Learn(r.Segments, r.Servers) {
		found[s.ID] = s
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range list {
		if found[id] == nil {
			delete(p.segments, id)
		}
	}
	return found, nil
}

// Moved reports whether an unreachable server has a new address. It finds out by looking
// up a segment that the server holds, and backs off while the address stays the same.
func (p *Placements) Moved(ctx context.Context, server layout.ServerID, segment layout.SegmentID) bool {
	before, _ := p.Address(server)
	if segment == 0 || !p.lookupDue(server) {
		return false
	}
	if _, err := p.Refresh(ctx, segment); err != nil {
		return false
	}
	now, _ := p.Address(server)
	if before.Data == now.Data && before.Control == now.Control {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.lookups, server)
	return true
}

func (p *Placements) lookupDue(id layout.ServerID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	l, now := p.lookups[id], p.rt.Now()
	if now.Before(l.next) {
		return false
	}
	p.lookups[id] = addressLookups{l.count + 1, now.Add(addressBackoff.Delay(l.count + 1))}
	return true
}

// Learn caches the segments and addresses from a reply, and returns the segments.
func (p *Placements) Learn(segments []*pb.Segment, servers []*pb.ServerAddress) []*Segment {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, a := range servers {
		p.servers[layout.ServerID(a.Server)] = Address{a.DataAddress, a.ControlAddress, a.Up}
	}
	list := make([]*Segment, len(segments))
	for i, s := range segments {
		list[i] = SegmentFromPB(s)
		p.segments[list[i].ID] = list[i]
	}
	for id := range p.segments {
		if len(p.segments) <= maxPlacements {
			break
		}
		delete(p.segments, id)
	}
	return list
}

// Preload looks up the listed segments that are not cached, in as few requests as possible. It may
// reorder list. It ignores errors, because a later call of Segment repeats the lookup.
func (p *Placements) Preload(ctx context.Context, list []layout.SegmentID) {
	p.mu.Lock()
	list = slices.DeleteFunc(list, func(id layout.SegmentID) bool { return p.segments[id] != nil })
	p.mu.Unlock()
	slices.Sort(list)
	list = slices.Compact(list)
	if len(list) > 1 {
		_ = p.RefreshAll(ctx, list)
	}
}
