package write

import (
	"cmp"
	"slices"
	"time"

	"strake/internal/layout"
)

// server is what the core knows of one chunk server.
type server struct {
	id         layout.ServerID
	appends    replyTimes
	syncs      replyTimes
	avoidUntil time.Duration
	timedOut   requestKey    // the last request for which it was abandoned as late
	slowUntil  time.Duration // it counts as a sign of congestion until then
	repliedAt  time.Duration // its latest reply to an append, even an abandoned one
	caughtUp   bool          // it has answered that request since its last failure
	failure    int           // Core.failures as of this server's last failure
	asked      bool          // a RequestMove is in flight
	moveAt     time.Duration // earliest time of the next RequestMove
	pinged     bool          // a Ping is in flight
	pingAt     time.Duration // earliest time of the next Ping
}

// device is what the core knows of one device.
type device struct {
	id       layout.DeviceID
	server   *server
	inc      layout.Incarnation // highest one seen; 0: none yet
	sync     *Sync              // in flight or awaiting a retry
	sentAt   time.Duration      // when sync was first sent
	resendAt time.Duration      // when to retry sync; 0 while it is in flight

	// When the most recently stored append was sent, and when its reply arrived.
	lastSent, lastStored time.Duration
	syncBehind           time.Duration // time of the last reply to an append that was sent before sync
}

// stored records a successful append.
func (d *device) stored(now, sentAt time.Duration) {
	d.lastSent, d.lastStored = sentAt, now
	if sentAt <= d.sentAt {
		d.syncBehind = now
	}
}

// timerStart returns when the timeout of an append sent at sentAt starts to run. Each reply to an earlier
// append restarts it, so a device that is working through the writer's backlog is not late until MaxBehind. A
// failover sends all unflushed stripes at once, and would otherwise trigger the next failover.
func (d *device) timerStart(sentAt time.Duration) time.Duration {
	if d.lastSent <= sentAt {
		return max(sentAt, d.lastStored)
	}
	return sentAt
}

// peers are the servers and devices that segments were granted on.
type peers struct {
	servers map[layout.ServerID]*server
	devices map[layout.DeviceID]*device
	order   []*server // sorted by ID, for deterministic iteration
	newest  [2]answer // the two servers that answered the latest requests
}

// answer holds the send time of the newest request that a server has answered.
type answer struct {
	server *server
	sentAt time.Duration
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
		if s.avoidUntil > now {
			out = append(out, s.id)
		}
	}
	slices.SortFunc(out, func(a, b layout.ServerID) int { return cmp.Compare(p.servers[b].failure, p.servers[a].failure) })
	return out
}

// othersAnswered reports whether a server other than s has answered a request sent at or after at. Only then
// does a missing reply point to s, rather than to the client or the network.
func (p *peers) othersAnswered(s *server, at time.Duration) bool {
	for _, a := range p.newest {
		if a.server != nil && a.server != s && a.sentAt >= at {
			return true
		}
	}
	return false
}

// answered records that s replied to a request sent at sentAt.
func (p *peers) answered(s *server, sentAt time.Duration) {
	first, second := &p.newest[0], &p.newest[1]
	switch {
	case first.server == s:
		first.sentAt = max(first.sentAt, sentAt)
	case first.server == nil || sentAt > first.sentAt:
		*second = *first
		*first = answer{s, sentAt}
	case second.server == nil || sentAt > second.sentAt:
		*second = answer{s, sentAt}
	}
}
