package write

import (
	"cmp"
	"slices"
	"time"

	"strake/internal/layout"
)

// server is the core's state for one chunk server.
type server struct {
	id         layout.ServerID
	avoidUntil time.Duration // after an error
	suspect    bool          // see SetSuspects
	failure    int           // Core.failures as of when it last failed or became suspect
}

func (s *server) avoided(now time.Duration) bool { return s.suspect || now < s.avoidUntil }

// device is the core's state for one device.
type device struct {
	id       layout.DeviceID
	server   *server
	inc      layout.Incarnation // highest one seen; 0 means none yet
	sync     *Sync              // in flight or awaiting a retry
	resendAt time.Duration      // when to retry sync; 0 while it is in flight
	load     int                // valid only while segments are compared; see resetLoads
}

// peers are the servers and devices that segments were granted on.
type peers struct {
	servers map[layout.ServerID]*server
	devices map[layout.DeviceID]*device
	order   []*server // sorted by ID, for deterministic iteration
}

func (p *peers) device(s Shard) *device {
	if p.devices == nil {
		p.devices = make(map[layout.DeviceID]*device)
	}
	d := p.devices[s.Device]
	if d == nil {
		d = &device{id: s.Device}
		p.devices[s.Device] = d
	}
	d.server = p.server(s.Server)
	return d
}

func (p *peers) server(id layout.ServerID) *server {
	s := p.servers[id]
	if s != nil {
		return s
	}
	if p.servers == nil {
		p.servers = make(map[layout.ServerID]*server)
	}
	s = &server{id: id}
	p.servers[id] = s
	at, _ := slices.BinarySearchFunc(p.order, id, func(o *server, id layout.ServerID) int {
		return cmp.Compare(o.id, id)
	})
	p.order = slices.Insert(p.order, at, s)
	return s
}

// avoided returns the servers that new segments should avoid, most recent failure first.
func (p *peers) avoided(now time.Duration) (out []layout.ServerID) {
	for _, s := range p.order {
		if s.avoided(now) {
			out = append(out, s.id)
		}
	}
	slices.SortFunc(out, func(a, b layout.ServerID) int { return cmp.Compare(p.servers[b].failure, p.servers[a].failure) })
	return out
}
