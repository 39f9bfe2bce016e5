package peering

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"strake/client"
	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
	"strake/proto/peertree"
	"strake/proto/token"
)

const (
	// retryEvery is the delay after a failed announcement.
	retryEvery = 5 * time.Second
	// minRefresh is the least time between two announcements that Refresh causes.
	minRefresh = 2 * time.Second
	// checkEvery is how often a member that has all of its tag checks whether the leader has forgotten it.
	checkEvery = 10 * time.Second
)

// Membership announces an agent as one that has or fetches a tag, until it is closed. It outlasts changes of leader and
// of session, and does not need the tag to stay open. It is safe for concurrent use.
type Membership struct {
	session  *session.Session
	leader   pb.PeersClient
	tag      layout.SnapshotID
	address  string
	verifier token.Verifier
	complete atomic.Bool
	wake     chan struct{} // buffer of one: complete has changed
	stop     context.CancelFunc
	renewing sync.WaitGroup

	announcing *task.Semaphore // held during an announcement, so that no reply replaces a newer one
	last       atomic.Pointer[announced]
}

// announced is the result of the last successful announcement. It is immutable.
type announced struct {
	list    peertree.List
	at      time.Time
	renew   time.Duration
	proof   []byte
	proofAt time.Time
}

// Join announces that the agent at an address, HOST:PORT, serves an open tag. The leader replaces an empty or unspecified
// host by the address that the call comes from. complete says that the agent has all of the tag.
// Errors: NotFound (the caller may not read the tag), InvalidArgument, Overloaded, Version (the leader is too old).
func Join(ctx context.Context, cell *client.Cell, tag *client.Volume, address string, complete bool) (*Membership, error) {
	s := cell.Internal().Session()
	m := &Membership{session: s, leader: pb.NewPeersClient(s.Leader), tag: cell.Internal().TagID(tag), address: address,
		wake: make(chan struct{}, 1), announcing: task.NewSemaphore(s.RT, 1)}
	m.verifier.Cell, m.verifier.Credentials = s.Cell(), cell.Internal().Credentials()
	m.complete.Store(complete)
	m.last.Store(&announced{})
	known := m.incarnation()
	if err := m.announce(ctx, 0); err != nil {
		return nil, errs.Wrap(err, "join the peers of %s", tag.Name())
	}
	ctx, m.stop = context.WithCancel(context.WithoutCancel(ctx))
	m.renewing.Go(func() { m.renew(ctx, known) })
	return m, nil
}

// Tag returns the tag's ID, which is the same for all members.
func (m *Membership) Tag() layout.SnapshotID { return m.tag }

// List returns the agent's place and the members that it may ask, as of the last announcement.
func (m *Membership) List() peertree.List { return m.last.Load().list }

// Refresh brings List up to date, unless it is very recent. It is for an agent whose peers have all failed: the leader drops a
// member when its session expires.
func (m *Membership) Refresh(ctx context.Context) error { return m.announce(ctx, minRefresh) }

// SetComplete says whether the agent has all of the tag. It does not wait for the leader.
func (m *Membership) SetComplete(complete bool) {
	was := m.complete.Swap(complete)
	if was != complete {
		task.Notify(m.wake)
	}
}

// Proof returns what the agent shows to a peer as its right to read the tag. It is nil without TLS.
func (m *Membership) Proof() []byte { return m.last.Load().proof }

// Admit checks the Proof of a caller, whose identity comes from its TLS certificate. It works after Close too. The claims
// say which tenant the caller acts for, and which classes it may use. Errors: Unauthenticated, PermissionDenied, Version.
func (m *Membership) Admit(caller identity.Identity, proof []byte) (token.Claims, error) {
	if m.verifier.Credentials == nil || caller.Role == identity.Insecure || caller.Role == identity.Anonymous {
		return token.Claims{}, errs.New(errs.Unauthenticated, "", "an agent serves its peers only over mutual TLS")
	}
	claims, _, err := m.verifier.Check(token.Holder(caller), proof)
	if err == nil && claims.Limit.Snapshot != m.tag {
		return token.Claims{}, errs.New(errs.PermissionDenied, "", "the block token is not for tag %d", m.tag)
	}
	return claims, err
}

// Close ends the membership. If the leader cannot be reached, the membership lapses.
func (m *Membership) Close() {
	m.stop()
	m.renewing.Wait()
	ctx, cancel := m.session.RT.WithTimeout(context.Background(), session.CleanupTimeout)
	defer cancel()
	request := m.request()
	request.Leave = true
	_, _ = m.leader.Announce(ctx, request)
}

// incarnation is a session in a leader's term. The leader forgets a member when either changes.
type incarnation struct {
	session layout.SessionID
	term    uint64
}

func (m *Membership) incarnation() incarnation { return incarnation{m.session.ID(), m.session.Term()} }

// renew repeats the announcement until ctx ends. known is the incarnation of the first one.
func (m *Membership) renew(ctx context.Context, known incarnation) {
	for delay := m.last.Load().renew; ; {
		m.awaitRenewal(ctx, delay, known)
		if ctx.Err() != nil {
			return
		}
		known = m.incarnation()
		err := m.announce(ctx, 0)
		delay = m.last.Load().renew
		if err != nil && errs.KindOf(err) != errs.NotFound { // a removed tag is not worth a hurry
			delay = retryEvery
		}
	}
}

// awaitRenewal waits for delay, or until SetComplete is called or the leader has forgotten a complete member.
// A member that still fetches is due soon anyway. If it came early, the ranks would shift under the agents
// that join meanwhile, and many of them would choose the same parent.
func (m *Membership) awaitRenewal(ctx context.Context, delay time.Duration, known incarnation) {
	for ; delay > 0 && ctx.Err() == nil; delay -= checkEvery {
		if m.complete.Load() && m.incarnation() != known {
			return
		}
		if task.WaitFor(ctx, m.session.RT, m.wake, min(delay, checkEvery)) {
			return
		}
	}
}

// announce calls the leader, unless the last announcement is younger than maxAge.
func (m *Membership) announce(ctx context.Context, maxAge time.Duration) error {
	if err := m.announcing.Acquire(ctx); err != nil {
		return err
	}
	defer m.announcing.Release()
	next, now := *m.last.Load(), m.session.RT.Now()
	if now.Sub(next.at) < maxAge {
		return nil
	}
	request := m.request()
	request.WantsProof = now.Sub(next.proofAt) >= token.RenewEvery
	reply, err := m.leader.Announce(ctx, request)
	if err != nil {
		return err
	}
	m.verifier.SetTime(time.UnixMilli(reply.NowUnixMs))
	next.at, next.renew = now, max(time.Duration(reply.RenewMs)*time.Millisecond, minRefresh)
	if request.WantsProof {
		next.proof, next.proofAt = reply.Proof, now
	}
	if !reply.KeepList {
		next.list = reply.List()
	}
	m.last.Store(&next)
	return nil
}

func (m *Membership) request() *pb.AnnounceRequest {
	return &pb.AnnounceRequest{Session: uint64(m.session.ID()), Snapshot: uint64(m.tag), Address: m.address,
		Complete: m.complete.Load(), Ticket: uint64(m.List().Self.Ticket)}
}
