package agent

import (
	"sync"

	"strake/internal/errs"
)

// resource is something that a session may hold only a limited amount of.
type resource int

const (
	connections resource = iota
	handles
	buffers
	mappedBytes
	messageBytes
	resources // the number of resources
)

// limit bounds a resource at three levels, so that a connection cannot use up its user's
// share, and a user cannot use up the agent's.
type limit struct {
	name                    string
	connection, user, agent int64
}

// limit returns the bounds of r. The bounds on buffers keep the agent well within the kernel's
// default of 65,530 mappings and within its address space.
func (r resource) limit() limit {
	return [resources]limit{
		connections:  {"connections", 1, 4096, 16384},
		handles:      {"handles", 4096, 65536, 262144},
		buffers:      {"buffers", 1024, 16384, 49152},
		mappedBytes:  {"bytes of buffers", 256 << 30, 16 << 40, 48 << 40},
		messageBytes: {"bytes of requests and replies", 64 << 20, 1 << 30, 4 << 30},
	}[r]
}

type usage [resources]int64

// quotas counts what all sessions hold.
type quotas struct {
	mu     sync.Mutex
	total  usage             // guarded by mu
	byUser map[account]usage // guarded by mu
}

// quota is one session's part of quotas.
type quota struct {
	all    *quotas
	user   uint32
	socket string // the tenant that the session's socket belongs to, if any
	held   usage  // guarded by all.mu
}

// account is a user, or all users of a tenant's socket: a container chooses its own user IDs.
type account struct {
	user   uint32
	tenant string
}

func (q *quota) account() account {
	if q.socket != "" {
		return account{tenant: q.socket}
	}
	return account{user: q.user}
}

// take claims n units of r, or fails with Overloaded.
func (q *quota) take(r resource, n int64) error {
	q.all.mu.Lock()
	defer q.all.mu.Unlock()
	l := r.limit()
	over := func(who string, most int64) error {
		return errs.New(errs.Overloaded, "", "%s may hold at most %d %s", who, most, l.name).WithHint("close what is no longer needed")
	}
	switch {
	case n > l.connection-q.held[r]:
		return over("a connection", l.connection)
	case n > l.user-q.all.byUser[q.account()][r]:
		return over("a user", l.user)
	case n > l.agent-q.all.total[r]:
		return over("the agent", l.agent)
	}
	q.add(r, n)
	return nil
}

// release returns n units of r.
func (q *quota) release(r resource, n int64) {
	q.all.mu.Lock()
	defer q.all.mu.Unlock()
	q.add(r, -n)
}

func (q *quota) add(r resource, n int64) {
	if q.all.byUser == nil {
		q.all.byUser = map[account]usage{}
	}
	user := q.all.byUser[q.account()]
	user[r] += n
	q.held[r] += n
	q.all.total[r] += n
	q.all.byUser[q.account()] = user
	if user == (usage{}) {
		delete(q.all.byUser, q.account())
	}
}

func (q *quotas) inUse() usage {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.total
}
