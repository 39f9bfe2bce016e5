package server

import (
	"context"
	"maps"
	"slices"
	"strings"

	"strake/files"
	"strake/files/names"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/filespb"
)

// The time without a heartbeat is counted in ticks, so that a pause of the server ends no session.
const (
	unresponsiveTicks = 3
	expiryTicks       = 40
)

// session is what the server knows of a node from its last heartbeat.
type session struct {
	ticks int // since that heartbeat
	// seen is the clock up to which the node's list of what it still needs is complete. It is 0 until this
	// server gets a heartbeat, so no garbage is freed before then.
	seen files.Clock
	open []uint64 // the files that it has open, as in its heartbeat: an inode, its version, the next inode, and so on

	declared declaration
	readOnly bool // a caller with read-only access has opened it
	unshared bool // it may write, and does not share its locks
	// The write leases and delegations that other nodes have requested from this node, by inode, until its
	// next Watch. asked is signaled for each new entry.
	wantedFiles, wantedDelegations map[uint64]*filespb.Wanted
	asked                          chan struct{}
}

// addSession registers a session that the state has. The caller holds mu.
func (s *Server) addSession(id files.Session, seen files.Clock) {
	owner, _ := s.state.Owner(id)
	s.sessions[id] = &session{
		seen:              seen,
		unshared:          !s.state.SharesLocks(id) && !isReadOnly(owner),
		readOnly:          isReadOnly(owner),
		wantedFiles:       map[uint64]*filespb.Wanted{},
		wantedDelegations: map[uint64]*filespb.Wanted{},
		asked:             make(chan struct{}, 1),
	}
}

// record learns from a request that is not a read.
func (n *session) record(r *filespb.Request) {
	n.declared.learn(r)
	beat := r.GetHeartbeat()
	if beat == nil {
		return
	}
	n.ticks = 0
	if seen := files.Clock(beat.Seen); seen >= n.seen { // A heartbeat with an older clock was delayed in the network.
		n.seen, n.open = seen, beat.Open
	}
}

func (n *session) unresponsive() bool { return n.ticks >= unresponsiveTicks }

// isUnresponsive reports whether a session's heartbeats have stopped. The caller holds mu.
func (s *Server) isUnresponsive(id files.Session) bool {
	node := s.sessions[id]
	return node != nil && node.unresponsive()
}

// expireSessions runs once per tick, and ends the sessions that have timed out. It also evicts files from a
// cache that exceeds its size.
func (s *Server) expireSessions() {
	s.update(func(state *names.State) {
		now := s.cfg.RT.Now().UnixNano()
		for _, id := range slices.Sorted(maps.Keys(s.sessions)) {
			node := s.sessions[id]
			node.ticks++
			if node.ticks >= expiryTicks {
				s.cfg.Log.Warn("a node's session has expired", "session", id)
				state.Expire(id, now)
				delete(s.sessions, id)
			}
		}
		state.Evict(now)
		s.forgetWaiters(s.cfg.RT.Now())
		s.leases.Prune(s.durable.Load().Clock(), s.cfg.RT.LeaseNow())
	})
}

// holders returns the open file versions for which nodes may still need garbage that was dropped up to a
// clock. A cache cannot wait for unresponsive nodes, whose reads may then fail.
func (s *Server) holders(clock files.Clock) *names.Holders {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := &names.Holders{Clock: clock, Open: map[files.Inode][]files.Clock{}}
	for _, n := range s.sessions {
		if !s.settings.Cache || !n.unresponsive() {
			h.Clock = min(h.Clock, n.seen)
		}
		for i := 0; i+1 < len(n.open); i += 2 {
			file, version := files.Inode(n.open[i]), files.Clock(n.open[i+1])
			h.Open[file] = append(h.Open[file], version)
		}
	}
	s.renumbered.extend(h)
	return h
}

// maxPathsListed bounds the files that a list of nodes names for each node.
const maxPathsListed = 100

// listNodes returns the sessions, each with at most the given number of paths.
func (s *Server) listNodes(ctx context.Context, paths int) (*filespb.Reply, error) {
	if err := s.confirm(ctx); err != nil {
		return nil, err
	}
	reply := &filespb.Reply{Nodes: s.durable.Load().Nodes(paths)}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, node := range reply.Nodes {
		if known := s.sessions[files.Session(node.Session)]; known != nil {
			node.Silent, node.Lacks = known.unresponsive(), uint32(known.declared.lacks())
		}
	}
	return reply, nil
}

// inUse returns an error that names the nodes, if there are any.
func (s *Server) inUse() error {
	view := s.durable.Load()
	if view == nil {
		return nil
	}
	var owners []string
	for _, owner := range view.Sessions() {
		owners = append(owners, owner)
	}
	if len(owners) == 0 {
		return nil
	}
	return errs.New(errs.Busy, "", "it is in use by %s, such as %s", layout.CountText(len(owners), "node", "nodes"), strings.Join(owners[:min(len(owners), 3)], "; ")).
		WithHint("unmount it there, or add --force; a node that has died counts for 20 s")
}

// readOnlyMark begins the owner of a session that a caller with read-only access has opened.
const readOnlyMark = "read-only: "

func isReadOnly(owner string) bool { return strings.HasPrefix(owner, readOnlyMark) }

// admitReadOnly reports whether a caller with read-only access may make a request. It must not touch a writer's session.
// It must not delay writers either, so its locks are local to its own node.
func (s *Server) admitReadOnly(r *filespb.Request) bool {
	if open := r.GetOpenSession(); open != nil {
		open.Owner = readOnlyMark + open.Owner
		open.SharesLocks = false
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	owner, open := s.state.Owner(files.Session(r.Session))
	ofReader := !open || isReadOnly(owner)
	beat := r.GetHeartbeat()
	onlySession := r.GetCloseSession() != nil || r.GetWatch() != nil || beat != nil && len(beat.Discarded) == 0
	if !ofReader { // It must not drop a writer's term.
		r.Cache = nil
	}
	return names.Reads(r) || r.GetGetBalances() != nil || ofReader && onlySession
}
