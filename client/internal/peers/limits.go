package peers

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/transport"
)

// A class's rate limit delays its requests even though the servers are healthy. Every reply
// says whether its class has a limit, and whether the request waited for it. If the class
// has a limit, or no reply has come lately, a slow request is no evidence of a slow device. The client then
// pings the server, which answers without touching a device, to ask whether it is
// throttling the class. Classes without a limit hedge without this delay.

const (
	// limitKnown is how long a reply's information about a limit is valid. For that long, a reply with a limit
	// overrides replies without one, because the servers learn of a new limit at different times.
	limitKnown = 10 * time.Second
	// ThrottledFor is how long the answer to a ping is valid at most.
	ThrottledFor = 250 * time.Millisecond
	// A late request polls for that answer every pollEvery. It gives up after pingWait, since a
	// stopped server never answers.
	pollEvery = 5 * time.Millisecond
	pingWait  = 50 * time.Millisecond
	// A server that does not answer a ping within pingTimeout is unresponsive.
	pingTimeout = time.Second
	// maxAnswers limits the cached answers.
	maxAnswers = 4096
)

// limits tracks the rate limits of classes. It is safe for concurrent use.
type limits struct {
	classes [256]classLimit // by class

	mu      sync.Mutex
	answers map[Flow]*throttleAnswer // guarded by mu
}

// classLimit holds the times of a class's latest reply of any kind, the latest that mentioned a limit, the latest that
// was Slowed, and the latest that had Crowded set. Times are Unix ns; 0 means never.
type classLimit struct{ any, limited, slowed, crowded atomic.Int64 }

// Flow is one tenant's requests in one class to one server.
type Flow struct {
	Server layout.ServerID
	Class  layout.Class
	Tenant layout.TenantID
}

// throttleAnswer is a server's latest answer to a ping. It is guarded by limits.mu.
type throttleAnswer struct {
	pending   bool // the ping is in flight
	throttled bool
	at        time.Time // when the ping was answered or, while it is pending, when it was sent
}

// NoteReply records what a reply says about its class's limit and about other readers.
func (s *Peers) NoteReply(class layout.Class, r *frame.Reply, now time.Time) {
	s.limits.note(class, r, now)
	if r.Reading && class == layout.ClassBackground {
		s.readAt.Store(now.UnixNano())
	}
}

// Slowed reports whether a reply says that its class is throttled while it has a ceiling, which protects another class's latency.
func Slowed(r *frame.Reply) bool { return r.Throttled && r.Slowed }

// SinceSlowed returns how long ago a reply in the class was last Slowed.
func (s *Peers) SinceSlowed(class layout.Class, now time.Time) time.Duration {
	return time.Duration(now.UnixNano() - s.limits.classes[class].slowed.Load())
}

// SinceCrowded returns how long ago a reply in the class last had Crowded set.
func (s *Peers) SinceCrowded(class layout.Class, now time.Time) time.Duration {
	return time.Duration(now.UnixNano() - s.limits.classes[class].crowded.Load())
}

// note records what a reply says about its class.
func (l *limits) note(class layout.Class, r *frame.Reply, now time.Time) {
	s := &l.classes[class]
	s.any.Store(now.UnixNano())
	if r.Limited {
		s.limited.Store(now.UnixNano())
	}
	if Slowed(r) {
		s.slowed.Store(now.UnixNano())
	}
	if r.Crowded {
		s.crowded.Store(now.UnixNano())
	}
}

// has reports whether recent replies say that the class has a limit.
func (l *limits) has(class layout.Class) bool {
	s := &l.classes[class]
	at := s.limited.Load()
	return at != 0 && s.any.Load()-at < int64(limitKnown)
}

// none reports whether the class is known to have no limit.
func (l *limits) none(class layout.Class, now time.Time) bool {
	return !l.has(class) && now.UnixNano()-l.classes[class].any.Load() < int64(limitKnown)
}

// Unresponsive reports whether a server fails to answer a ping in time. A server that is merely slow still answers.
func (s *Peers) Unresponsive(ctx context.Context, server layout.ServerID) bool {
	_, err := s.ping(ctx, Flow{Server: server, Class: layout.ClassInference})
	return errs.KindOf(err) == errs.Deadline
}

// askThrottled pings a server to ask whether it is throttling a flow.
func (s *Peers) askThrottled(flow Flow) bool {
	reply, err := s.ping(s.Session.Context(), flow)
	if err != nil {
		return false
	}
	s.limits.note(flow.Class, &reply, s.Session.RT.Now())
	return reply.Throttled
}

// Throttled is askThrottled without blocking. It returns 0 if the flow is not throttled. If it is throttled, or a ping
// is pending, it returns how long to wait before asking again. waited is the age of the request. A recent request
// trusts an answer only briefly, because the server may have stopped just after answering.
func (s *Peers) Throttled(flow Flow, waited time.Duration, now time.Time) (again time.Duration) {
	l := &s.limits
	if l.none(flow.Class, now) {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	a, validFor := l.answers[flow], min(max(waited/2, pingWait/2), ThrottledFor)
	switch {
	case a == nil:
		if len(l.answers) >= maxAnswers || l.answers == nil {
			l.answers = map[Flow]*throttleAnswer{}
		}
		a = &throttleAnswer{}
		l.answers[flow] = a
	case a.pending && now.Sub(a.at) < pingWait:
		return pollEvery
	case a.pending:
		return 0
	case a.throttled && now.Sub(a.at) < validFor:
		return validFor
	case !a.throttled && now.Sub(a.at) < ThrottledFor:
		return 0
	}
	a.at = now
	a.pending = s.Go(func() {
		throttled := s.askThrottled(flow)
		l.mu.Lock()
		defer l.mu.Unlock()
		a.pending, a.throttled, a.at = false, throttled, s.Session.RT.Now()
	})
	return pollEvery
}

// ping pings a server over a connection that carries no payload.
func (s *Peers) ping(ctx context.Context, flow Flow) (frame.Reply, error) {
	a, ok := s.Session.Places.Address(flow.Server)
	if !ok {
		return frame.Reply{}, errs.New(errs.Unavailable, "", "no address is known")
	}
	ctx, cancel := s.Session.RT.WithTimeout(ctx, pingTimeout)
	defer cancel()
	conn, err := s.pool.GetLane(ctx, a.Data, pingLane)
	if err != nil {
		return frame.Reply{}, err
	}
	done := make(chan struct{})
	call := &transport.Call{Request: frame.Request{Kind: frame.Ping, Class: flow.Class, Tenant: flow.Tenant}}
	call.Done = func(*transport.Call) { close(done) }
	if err = s.Send(conn, 0, call); err == nil {
		err = s.await(ctx, flow.Server, conn, call, done)
	}
	return call.Reply, err
}
