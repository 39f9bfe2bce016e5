package rpc

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	"strake/internal/discovery"
	"strake/internal/errs"
	"strake/internal/network"
	"strake/internal/task"
	"strake/proto/pb"
)

const (
	// attemptTimeout bounds one attempt at one server, so that a hung server does not delay trying the others. Calls
	// that block on purpose pass their own timeout.
	attemptTimeout = 2 * time.Second
	// retryPause is the wait after an attempt at every server has failed.
	retryPause = 100 * time.Millisecond
	// maxReasons bounds the addresses that an error names.
	maxReasons = 9
)

// Meta calls the metadata leader. Safe for concurrent use.
type Meta struct {
	// Tenant, if it is set before the first call, confines all calls to that tenant.
	Tenant string

	pool     *Pool
	static   []string            // the configured addresses, unless follower is set
	follower *discovery.Follower // tracks the addresses in etcd; may be nil

	mu      sync.Mutex
	members []string  // guarded by mu, never changed in place: the leader's latest list of members
	leader  string    // guarded by mu: where the last call succeeded; empty at first
	refused time.Time // guarded by mu: when a server last answered that it is not the leader
	heard   heard     // guarded by mu
	trouble Trouble   // guarded by mu: describes the failed attempts since the last success
}

// NewMeta returns a Meta for a cell. addresses is a comma-separated list or an etcd URL (see discovery.Address).
// NewMeta does not wait for a connection. It returns InvalidArgument if addresses is malformed.
func NewMeta(addresses string, policy network.Policy) (*Meta, error) {
	if discovery.IsURL(addresses) {
		return newEtcdMeta(addresses, policy)
	}
	var list []string
	for _, a := range strings.Split(addresses, ",") {
		a = strings.TrimSpace(a)
		if a == "" {
			continue
		}
		if _, _, err := net.SplitHostPort(a); err != nil {
			return nil, errs.New(errs.InvalidArgument, "find the cell", "%q is not HOST:PORT", a).
				WithHint("use --cell HOST:PORT[,HOST:PORT...]")
		}
		list = append(list, a)
	}
	if len(list) == 0 {
		return nil, errs.New(errs.InvalidArgument, "find the cell", "no metadata address in %q", addresses).
			WithHint("use --cell HOST:PORT[,HOST:PORT...]")
	}
	return &Meta{pool: NewPool(policy), static: list}, nil
}

// newEtcdMeta returns a Meta that gets its addresses from etcd.
func newEtcdMeta(url string, policy network.Policy) (*Meta, error) {
	a, err := discovery.Parse(url)
	if err != nil {
		return nil, err
	}
	a.Policy = policy
	f, err := discovery.Follow(a)
	if err != nil {
		return nil, err
	}
	return &Meta{pool: NewPool(policy), follower: f}, nil
}

// Bind restricts all later calls to one cell, or allows any cell if cell is 0. Calls skip the servers of other cells,
// and fail with WrongCell if all servers belong to other cells.
func (m *Meta) Bind(cell uint64) { m.pool.Bind(cell) }

// Pool returns the pool that holds Meta's connections. Callers may share it.
func (m *Meta) Pool() *Pool { return m.pool }

// Close closes all connections.
func (m *Meta) Close() {
	if m.follower != nil {
		m.follower.Close()
	}
	m.pool.Close()
}

// Do runs call against the leader. It follows not-leader redirects, and retries after Unavailable errors and timeouts
// until ctx ends. After WrongCell or Unauthenticated it tries the remaining servers, unless the caller's credentials
// were revoked. It returns any other error at once, as a typed error. If ctx's deadline passes first, the error is
// Unavailable and lists the addresses tried and why each failed.
func (m *Meta) Do(ctx context.Context, call func(context.Context, pb.MetaClient) error) error {
	return m.DoWithin(ctx, attemptTimeout, call)
}

// DoWithin is Do with a custom timeout for each attempt.
func (m *Meta) DoWithin(ctx context.Context, attempt time.Duration, call func(context.Context, pb.MetaClient) error) error {
	return m.do(ctx, attempt, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		return call(ctx, pb.NewMetaClient(conn))
	})
}

// connCall is one attempt at one metadata server.
type connCall func(context.Context, grpc.ClientConnInterface) error

func (m *Meta) do(ctx context.Context, attempt time.Duration, call connCall) error {
	tried, asked := reasons{}, time.Now()
	addresses, err := m.Addresses(ctx)
	if err != nil {
		tried.note("etcd", err)
		m.failed(asked, tried)
		return err
	}
	addr := m.first(addresses)
	var foreign []string
	var others followers
	for tries := 0; ; tries++ {
		begun := time.Now()
		err := others.ask(ctx, addr, func() error { return m.try(ctx, attempt, addr, call) })
		kind := errs.KindOf(err)
		switch {
		case kind == errs.OK:
			m.succeeded(addr)
			return nil
		case kind == errs.Deadline && !errors.Is(ctx.Err(), context.Canceled):
			m.hung(addr, after(addresses, addr))
			err = errs.New(errs.Unavailable, "", "no answer within %v", time.Since(begun).Round(100*time.Millisecond))
		case m.pool.policy.Credentials.RevokedBy(err):
			return err
		case kind == errs.WrongCell || kind == errs.Unauthenticated: // final if every server returns such an error
			foreign = union(foreign, []string{addr})
			if len(union(foreign, addresses)) == len(foreign) {
				return err
			}
		case kind == errs.NotLeader:
			m.notLeader()
		case kind != errs.Unavailable:
			return err
		}
		if !tried.has(addr) || !task.Expired(ctx, task.Real) && !slices.Contains(foreign, addr) { // otherwise the earlier error is more informative
			tried.note(addr, err)
		}
		m.failed(begun, tried)
		addresses = m.nextAddresses(addresses, tries)
		next := leaderOf(err)
		if next == "" || next == addr {
			next = after(addresses, addr)
		}
		if task.Expired(ctx, task.Real) || !pause(ctx, tries, len(addresses)) {
			return errs.New(errs.Unavailable, "", "metadata service at %s", tried).WithHint("%s", tried.hint())
		}
		addr = next
	}
}

func (m *Meta) try(ctx context.Context, attempt time.Duration, addr string, call connCall) error {
	to := target{addr: addr, retried: true}
	conn, err := m.pool.get(to)
	if err != nil {
		return err
	}
	attemptCtx, cancel := context.WithTimeout(ctx, attempt)
	defer cancel()
	return m.pool.explain(to, pb.FromStatus(call(pb.AsTenant(m.pool.policy.WithIssuer(attemptCtx), m.Tenant), conn)))
}

// first returns the address that a call tries first, normally the one where the last call succeeded.
func (m *Meta) first(addresses []string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.leader == "" {
		m.leader = addresses[0]
	}
	return m.leader
}

// nextAddresses returns the addresses for the next attempt. After a whole round has failed, it queries etcd
// again.
func (m *Meta) nextAddresses(addresses []string, tries int) []string {
	if m.follower == nil {
		return union(m.static, m.Known())
	}
	if roundEnds(tries, len(addresses)) {
		m.follower.ResolveNow()
	}
	return m.follower.Known()
}

func (m *Meta) succeeded(addr string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.leader, m.trouble = addr, Trouble{}
	m.heard = heard{addr, time.Now()}
}

// heard is a server that answered, and when.
type heard struct {
	addr string
	at   time.Time
}

// Heard returns which server answered last, and how long ago. addr is empty if none has answered yet.
func (m *Meta) Heard() (addr string, ago time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.heard.addr == "" {
		return "", 0
	}
	return m.heard.addr, time.Since(m.heard.at)
}

func (m *Meta) notLeader() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refused = time.Now()
}

// FollowerAnswered reports whether a server has answered since t that it is not the
// leader. If calls still fail, the cell is reachable and may be electing a leader.
func (m *Meta) FollowerAnswered(t time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.refused.After(t)
}

// hung makes the next call start at another server. A server that timed out once would
// probably waste as much time again.
func (m *Meta) hung(addr, next string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.leader == addr {
		m.leader = next
	}
}

// failed records a failed attempt.
func (m *Meta) failed(begun time.Time, tried reasons) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.trouble.Since.IsZero() {
		m.trouble.Since = begun
	}
	m.trouble.Reason = "metadata service at " + tried.String()
}

// Trouble describes why calls are failing.
type Trouble struct {
	Since  time.Time // when the first failed attempt began
	Reason string    // the addresses tried and their errors
}

// Trouble returns why calls are failing, and since when. ok is false if no attempt has failed since the last success.
func (m *Meta) Trouble() (t Trouble, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.trouble, !m.trouble.Since.IsZero()
}

// reasons holds the last error of each address that one call tried, in order.
type reasons struct {
	list []reason
}

type reason struct {
	addr       string
	text       string
	leaderless bool   // the server answered, but knows no leader
	advice     string // the error's hint, if the server has refused the caller
}

// note records an address's last error.
func (r *reasons) note(addr string, err error) {
	now := reason{addr: addr, text: err.Error(), leaderless: errs.KindOf(err) == errs.NotLeader && leaderOf(err) == ""}
	if kind := errs.KindOf(err); kind == errs.Unauthenticated || kind == errs.Unavailable {
		now.advice = errs.HintOf(err)
	}
	for i := range r.list {
		if r.list[i].addr == addr {
			r.list[i] = now
			return
		}
	}
	if len(r.list) < maxReasons {
		r.list = append(r.list, now)
	}
}

func (r reasons) has(addr string) bool {
	return slices.ContainsFunc(r.list, func(one reason) bool { return one.addr == addr })
}

// hint returns advice for the user about these errors.
func (r reasons) hint() string {
	if slices.ContainsFunc(r.list, func(one reason) bool { return one.leaderless }) {
		return "a majority of the cell's metadata servers must run and reach each other to elect a leader: start them; if " +
			"they are permanently lost: strake meta recover --help"
	}
	for _, one := range r.list { // A server that refuses the caller matters more than one that is gone.
		if one.advice != "" {
			return one.advice
		}
	}
	return "check that a metadata server listens there, or name another: --cell HOST:PORT[,HOST:PORT...]"
}

func (r reasons) String() string {
	var parts []string
	for _, one := range r.list {
		parts = append(parts, one.addr+": "+one.text)
	}
	return strings.Join(parts, "; ")
}

// after returns the address to try after addr has failed.
func after(addresses []string, addr string) string {
	for i, a := range addresses {
		if a == addr {
			return addresses[(i+1)%len(addresses)]
		}
	}
	return addresses[0]
}

// roundEnds reports whether all addresses were tried since the last pause.
func roundEnds(tries, round int) bool { return (tries+1)%max(round, 2) == 0 }

// pause waits after each full round; it reports false when ctx ended.
func pause(ctx context.Context, tries, round int) bool {
	return !roundEnds(tries, round) || task.Real.Sleep(ctx, network.Jitter(retryPause)) == nil && !task.Expired(ctx, task.Real)
}

func leaderOf(err error) string {
	var e *errs.Error
	if errors.As(err, &e) {
		return e.Leader
	}
	return ""
}
