package lateness

import (
	"time"

	"strake/internal/layout"
)

const (
	// factor is the multiple by which a latency or a device's penalty must exceed those of the peers.
	factor = 4
	// A request is never late before MinLate, and always after maxLate. If its server has no peers, it is
	// late after defaultLate.
	MinLate     = 5 * time.Millisecond
	maxLate     = 10 * time.Second
	defaultLate = 100 * time.Millisecond
	// firstReplyWithin is the grace period for the first replies, which may take this long over slow links.
	firstReplyWithin = 2 * time.Second
	// Requests are compared within size classes, which start at 0, Large and huge.
	Large = 64 << 10
	huge  = 512 << 10
	// maxBuffered is the longest append that a chunk server keeps in memory until its sync.
	maxBuffered = 64 << 10
)

// SizeClass returns 0, 1 or 2.
func SizeClass(bytes int) int { return min(bytes/Large, 1) + min(bytes/huge, 1) }

// Op is an operation of a chunk server.
type Op uint8

// The operations whose latencies are compared.
const (
	Read Op = iota
	Append
	Sync
)

// Request describes a request that has been sent.
type Request struct {
	Server layout.ServerID
	Device layout.DeviceID
	Class  layout.Class
	Op     Op
	Bytes  int
	SentAt time.Time
}

// Reply says where a request has spent its time, by the server's own clock.
type Reply struct {
	Queued  time.Duration
	AtDrive time.Duration
}

// Estimator holds a process's latency observations of the devices that it uses. The times passed to it must
// not decrease. R1 to R8 refer to the rules in doc.go.
type Estimator struct {
	groups   map[kind]*group
	servers  map[layout.ServerID]*server
	devices  map[layout.DeviceID]*device
	suspects []*device // in the order in which they became suspect; the quarantine of some may have ended
}

// New returns an Estimator without samples.
func New() *Estimator {
	return &Estimator{groups: map[kind]*group{}, servers: map[layout.ServerID]*server{}, devices: map[layout.DeviceID]*device{}}
}

// Clock returns when a request's clock has started, and how long it may run before the request is late (R1, R2).
func (e *Estimator) Clock(r Request) (start time.Time, limit time.Duration) {
	start = e.serverOf(r).progressAhead(r.Class, e.waitsSince(r))
	baseline, known := e.Usual(r, start)
	if !known {
		return start, defaultLate
	}
	return start, min(max(factor*baseline, e.largeAppendAhead(r, start), e.syncAhead(r, start), MinLate), maxLate)
}

// largeAppendAhead allows for head-of-line blocking (R1). A small append or a sync may be queued behind a
// large append on its connection, and then gets that append's time limit. This is assumed while the server
// keeps completing large appends of that class. Otherwise the result is 0.
func (e *Estimator) largeAppendAhead(r Request, start time.Time) time.Duration {
	if r.Op == Read || r.Bytes >= Large {
		return 0
	}
	last := e.serverOf(r).lastAppend(r.Class)
	if last.at.IsZero() {
		return 0
	}
	baseline, _ := e.Usual(last.Request, start)
	if start.Sub(last.at) > factor*baseline {
		return 0
	}
	return factor * baseline
}

// syncAhead allows for head-of-line blocking at a drive (R1). A server keeps short appends in memory, and writes
// them during the next sync. Most of them are therefore answered at once, however busy the drive is, but one
// that is queued behind a sync waits for the drive. So they get the time limit of a sync. For other requests
// the result is 0.
func (e *Estimator) syncAhead(r Request, start time.Time) time.Duration {
	if r.Op != Append || r.Bytes > maxBuffered {
		return 0
	}
	r.Op, r.Bytes = Sync, 0
	baseline, _ := e.Usual(r, start)
	return factor * baseline
}

// Usual returns the baseline: the recent worst-case latency of the peers of a request's server, as of the
// given time.
func (e *Estimator) Usual(r Request, at time.Time) (_ time.Duration, known bool) {
	return e.groupOf(r).baseline(e.serverOf(r).slot, at, func(p *peer) time.Duration { return p.worst.valueAt(at, worstHalfLife) })
}

// Queued returns how much of a request's wait can be explained by queueing at the servers. A hedge would wait
// as long, and use up k times as much of its class's share.
func (e *Estimator) Queued(r Request, start, now time.Time) time.Duration {
	g := e.groupOf(r)
	if e.Suspect(r.Device, now) {
		return 0
	}
	return min(factor*g.queue.valueAt(start, g.queueHalfLife()), maxLate)
}

// Waiting records that a late request has no reply yet. The caller repeats the call about every MinLate.
// It reports whether the request is in its grace period: no peer has answered yet, and it has waited less
// than firstReplyWithin.
func (e *Estimator) Waiting(r Request, start, now time.Time) (inGracePeriod bool) {
	e.groupOf(r).peers[e.serverOf(r).slot].unresponsiveAt = now
	e.penalizeIfWitnessed(r, start, now)
	_, known := e.Usual(r, start)
	return !known && now.Sub(start) < firstReplyWithin
}

// Answered records a reply.
func (e *Estimator) Answered(r Request, reply Reply, now time.Time) {
	g, s, d := e.groupOf(r), e.serverOf(r), e.deviceOf(r)
	d.clearPending()
	// A small request that a writer abandoned in a failover is neither sampled nor penalized. Otherwise,
	// when servers pause one after another, the earlier pauses would make the next one look normal. A large
	// request counts, because it may be the only sign that the client's own link is slow.
	isSample := r.Bytes >= Large || r.SentAt.After(d.abandonedAt)
	if isSample && now.Sub(r.SentAt) >= MinLate {
		e.scoreReply(r, reply, now)
	}
	p := &g.peers[s.slot]
	if isSample && (r.Bytes >= Large || r.SentAt.After(d.quarantine.at)) { // Also skip small requests sent before a quarantine ended.
		p.worst.raise(now.Sub(r.SentAt), now, worstHalfLife)
		p.atDrive.raise(reply.AtDrive, now, worstHalfLife)
	}
	if isSample && !d.suspect(now) { // A slow device causes its own queue.
		g.queue.raise(reply.Queued, now, g.queueHalfLife())
	}
	p.newest, p.unresponsiveAt = later(p.newest, r.SentAt), time.Time{}
	p.device, p.penalty = d, d.penalty
	if r.Bytes >= Large {
		s.completed(r, now)
	}
}

// scoreReply penalizes a device for a slow reply (R3, R7). It ends the quarantine of a suspect device if a
// read was served in time, and spent longer in the server's queue than being served (R6).
func (e *Estimator) scoreReply(r Request, reply Reply, now time.Time) {
	start, limit := e.Clock(r)
	start = later(start, r.SentAt.Add(reply.Queued))
	switch d, served := e.deviceOf(r), now.Sub(start); {
	case e.slowAtDrive(r, reply.AtDrive, now):
		e.penalize(r, now.Add(-reply.AtDrive), now)
	case served >= limit:
		e.penalizeIfWitnessed(r, start, now)
	case d.suspect(now) && r.Op == Read && reply.Queued > served:
		d.penalty, d.quarantine = decaying{}, decaying{} // R6
	}
}

// slowAtDrive reports whether a read's time at the drive alone far exceeds that of the peers (R7).
// No witness confirms this comparison, so it uses only the peers in use, as of their latest replies. An idle
// peer's latency decays toward zero, and would make every busy drive look slow.
func (e *Estimator) slowAtDrive(r Request, atDrive time.Duration, now time.Time) bool {
	if r.Op != Read || atDrive < MinLate {
		return false
	}
	g, slot := e.groupOf(r), e.serverOf(r).slot
	peerTotal, known := g.baselineInUse(slot, now, func(p *peer) time.Duration { return p.worst.value })
	peerDriveTime, _ := g.baselineInUse(slot, now, func(p *peer) time.Duration { return p.atDrive.value })
	return known && atDrive >= max(peerTotal, factor*peerDriveTime)
}

// Failed records an error or a refusal, whose latency is not a useful sample.
func (e *Estimator) Failed(r Request) { e.deviceOf(r).clearPending() }

// Expired records that a read's deadline has passed. Until the device answers, later reads continue
// its clock. Otherwise a caller with short deadlines would never find a hung device.
func (e *Estimator) Expired(r Request) { e.deviceOf(r).expiredSince = e.waitsSince(r) }

func (e *Estimator) waitsSince(r Request) time.Time {
	if since := e.deviceOf(r).expiredSince; r.Op == Read && !since.IsZero() && since.Before(r.SentAt) {
		return since
	}
	return r.SentAt
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
