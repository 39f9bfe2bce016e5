package replica

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// stream lets raft's transport listen and dial. A server's address is the stable name that it advertises, which is
// resolved at each dial.
type stream struct {
	net.Listener
	id   string
	dial func(ctx context.Context, addr string) (net.Conn, error)

	dialing     context.Context // the parent of every dial, because raft passes no context
	stopDialing context.CancelFunc
}

func newStream(opts Options) *stream {
	s := &stream{Listener: opts.Listener, id: opts.ID, dial: opts.Dial}
	s.dialing, s.stopDialing = context.WithCancel(context.Background())
	return s
}

var _ raft.StreamLayer = (*stream)(nil)

// Dial implements raft.StreamLayer.
func (s *stream) Dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(s.dialing, timeout)
	defer cancel()
	return s.dial(ctx, string(addr))
}

// Addr returns the advertised address.
func (s *stream) Addr() net.Addr { return advertised(s.id) }

type advertised string

func (advertised) Network() string  { return "tcp" }
func (a advertised) String() string { return string(a) }

// transport wraps raft's network transport and records the followers' responses.
type transport struct {
	*raft.NetworkTransport
	stream     *stream
	peers      *peers
	mutedUntil atomic.Pointer[time.Time] // see Replica.resign
}

// AppendEntries implements raft.Transport. Heartbeats are also sent through it.
func (t *transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if t.muted() {
		return errResigned
	}
	round, begun := t.peers.round(), time.Now()
	err := t.NetworkTransport.AppendEntries(id, target, args, resp)
	if err == nil {
		t.peers.answered(id, begun, round, args.Term, resp)
	}
	return err
}

// peers holds what the leader has learned about its followers from their responses.
type peers struct {
	mu    sync.Mutex
	now   uint64                 // guarded by mu: the number of the newest read round
	known map[raft.ServerID]peer // guarded by mu
}

type peer struct {
	last  uint64    // the last index of its log
	at    time.Time // time of its last response; zero if there was none
	since time.Time // responses to requests sent before this time are ignored
	round uint64    // the newest round that began before a request that it accepted
	term  uint64    // the term of that request
}

func newPeers() *peers { return &peers{known: map[raft.ServerID]peer{}} }

// round returns the number of the newest round.
func (p *peers) round() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.now
}

// begin starts a new round.
func (p *peers) begin() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.now++
	return p.now
}

// forget resets a server's record, because the next server with this name may be a different one with an empty log.
func (p *peers) forget(id raft.ServerID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.known[id] = peer{since: time.Now()}
}

// answered records the response to a request of the given term. The request was sent at begun, after round began.
func (p *peers) answered(id raft.ServerID, begun time.Time, round, term uint64, resp *raft.AppendEntriesResponse) {
	p.mu.Lock()
	defer p.mu.Unlock()
	k := p.known[id]
	if begun.Before(k.since) {
		return
	}
	k.last, k.at = resp.LastLog, time.Now()
	if resp.Success && resp.Term == term && term >= k.term {
		k.round, k.term = max(round, k.round), term
	}
	p.known[id] = k
}

// of returns the record of a server, and whether the server has responded.
func (p *peers) of(id raft.ServerID) (peer, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	k, ok := p.known[id]
	return k, ok && !k.at.IsZero()
}

// confirm reports whether a majority of the voters, counting the leader, accepted a request of the given term that
// was sent after round began.
func (p *peers) confirm(self raft.ServerID, members raft.Configuration, round, term uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	voters, granted := 0, 0
	for _, s := range members.Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		k := p.known[s.ID]
		if s.ID == self || k.term == term && k.round >= round {
			granted++
		}
	}
	return granted > voters/2
}
