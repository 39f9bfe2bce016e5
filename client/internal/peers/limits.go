package peers

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"strake/client/internal/write"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/transport"
)

// A class's limit makes its requests slow, and no server bad. Chunk servers say in each
// answer whether the request's class has a limit there, and whether its work waits for it.
// Where one of the latest answers in a class told of a limit, or none came lately, a request
// that takes long is no sign of anything yet: the server is asked, by a ping that waits for
// no device, and what it says counts. So a server that is gone or slow is left also then,
// and reads of other classes are as quick to ask other servers as ever.

const (
	// limitKnown is how long an answer counts that told of no limit, and, against those
	// that tell of none, one that told of one: servers learn of it one after the other.
	limitKnown = 10 * time.Second
	// ThrottledFor is how long a server's word counts that requests wait for their limit, and
	// askTick how often who waits for the word looks for it.
	ThrottledFor = 250 * time.Millisecond
	askTick      = 5 * time.Millisecond
	// askFor is how long a read waits for that word, unless its class was throttled
	// lately: a server that stands still never gives it.
	askFor = 50 * time.Millisecond
	// maxAsked bounds what is remembered of such words.
	maxAsked = 4096
)

// limits is what is known of classes' limits. Safe for concurrent use.
type limits struct {
	said [256]saying // by class

	mu    sync.Mutex
	asked map[Flow]*word // guarded by mu
}

// saying is when the newest answer in a class came, the newest that told of a limit, and
// of waiting for it; in Unix ns, 0: none did.
type saying struct{ any, limited, throttled atomic.Int64 }

// heldBy is a server, and whose work it may hold back.
type Flow struct {
	Server layout.ServerID
	Class  layout.Class
	Tenant layout.TenantID
}

// word is what a server said last. Guarded by limits.mu.
type word struct {
	under bool // it is asked now
	held  bool
	at    time.Time // of the question while it is asked, else of the answer
}

// NoteReply records what a reply says about its class's limit and about other readers.
func (s *Peers) NoteReply(class layout.Class, r *frame.Reply, now time.Time) {
	s.limits.heard(class, r, now)
	if r.Reading && class == layout.ClassBackground {
		s.readAt.Store(now.UnixNano())
	}
}

// RecentlyThrottled reports whether any server has throttled the class lately.
func (s *Peers) RecentlyThrottled(class layout.Class, now time.Time) bool {
	return s.limits.throttled(class, now)
}

// heard takes in what an answer says of its class.
func (l *limits) heard(class layout.Class, r *frame.Reply, now time.Time) {
	s := &l.said[class]
	s.any.Store(now.UnixNano())
	if r.Limited {
		s.limited.Store(now.UnixNano())
	}
	if r.Throttled {
		s.throttled.Store(now.UnixNano())
	}
}

// has tells whether a class has a limit, by the latest answers.
func (l *limits) has(class layout.Class) bool {
	s := &l.said[class]
	at := s.limited.Load()
	return at != 0 && s.any.Load()-at < int64(limitKnown)
}

// none tells whether a class is known to have no limit.
func (l *limits) none(class layout.Class, now time.Time) bool {
	return !l.has(class) && now.UnixNano()-l.said[class].any.Load() < int64(limitKnown)
}

// throttled tells whether a class waited for its limit lately, at any server.
func (l *limits) throttled(class layout.Class, now time.Time) bool {
	return now.UnixNano()-l.said[class].throttled.Load() < int64(limitKnown)
}

// ask asks a server whether work waits there for its limit. One that is only slow
// answers; else it is silent.
func (s *Peers) AskThrottled(ctx context.Context, by Flow) (held, silent bool) {
	reply, err := s.ping(ctx, by)
	if err != nil {
		return false, errs.KindOf(err) == errs.Deadline
	}
	s.limits.heard(by.Class, &reply, s.Session.RT.Now())
	return reply.Throttled, false
}

// heldNow is ask for who can't wait: it gives the newest word, and when to look again;
// 0: the work is not held.
func (s *Peers) Throttled(by Flow, now time.Time) (again time.Duration) {
	l := &s.limits
	if l.none(by.Class, now) {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.asked[by]
	switch {
	case a == nil:
		if len(l.asked) >= maxAsked || l.asked == nil {
			l.asked = map[Flow]*word{}
		}
		a = &word{}
		l.asked[by] = a
	case a.under && (now.Sub(a.at) < askFor || l.throttled(by.Class, now)):
		return askTick
	case a.under:
		return 0
	case now.Sub(a.at) < ThrottledFor && a.held:
		return ThrottledFor
	case now.Sub(a.at) < ThrottledFor:
		return 0
	}
	a.at = now
	a.under = s.Go(func() {
		held, _ := s.AskThrottled(s.Session.Context(), by)
		l.mu.Lock()
		defer l.mu.Unlock()
		a.under, a.held, a.at = false, held, s.Session.RT.Now()
	})
	return askTick
}

// ping asks a server for a sign of life, over a connection of its own.
func (s *Peers) ping(ctx context.Context, by Flow) (frame.Reply, error) {
	a, ok := s.Session.Places.Address(by.Server)
	if !ok {
		return frame.Reply{}, errs.New(errs.Unavailable, "", "no address is known")
	}
	ctx, cancel := s.Session.RT.WithTimeout(ctx, write.PingTimeout)
	defer cancel()
	conn, err := s.pool.GetLane(ctx, a.Data, pingLane)
	if err != nil {
		return frame.Reply{}, err
	}
	done := make(chan struct{})
	call := &transport.Call{Request: frame.Request{Kind: frame.Ping, Class: by.Class, Tenant: by.Tenant}}
	call.Done = func(*transport.Call) { close(done) }
	if err = Send(conn, call); err == nil {
		err = s.await(ctx, by.Server, conn, call, done)
	}
	return call.Reply, err
}

// Unlimited reports whether recent replies say that the class has no rate limit.
func (s *Peers) Unlimited(class layout.Class, now time.Time) bool { return s.limits.none(class, now) }
