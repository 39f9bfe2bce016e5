package archivejobs

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/state"
	"strake/proto/pb"
)

// A job that takes long or fails does not show whether its store or its server is at fault. The leader finds out
// by having that server and another one look up an object.
const (
	// suspectAfter is how long a job runs before its route is checked, and checkEvery is the interval
	// between checks.
	suspectAfter = 5 * time.Second
	checkEvery   = 10 * time.Second
	// The second server (the witness) gets a shorter timeout than the suspect, so that no server is blamed
	// when the store is slow for all of them.
	suspectTimeout = 5 * time.Second
	witnessTimeout = 2 * time.Second
	maxWitnesses   = 3
	// checkRounds is how many times the suspect must fail and a witness then succeed. One round is not enough,
	// because an outage of the store may end between the two lookups.
	checkRounds = 2
)

// access says how chunk servers reach a store. Its URL is empty for a job that needs none.
type access struct{ url, endpoint, region, profile, credentials string }

func (p policy) access() access { return access{p.URL, p.Endpoint, p.Region, p.Profile, p.Credentials} }

// route is the path from a chunk server to a store.
type route struct {
	server layout.ServerID
	to     access
}

// routeState is what the checks of a route have found. The zero value is a route that works.
type routeState struct {
	blocked   bool
	checking  bool
	nextCheck time.Time
}

// startChecks checks the routes that are blocked, and those of jobs that take long or have just failed.
func (c *Controller) startChecks(ctx context.Context, running *task.Group) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.rt.Now()
	suspects, inUse := map[route]bool{}, map[access]bool{}
	for _, j := range c.jobs {
		inUse[j.access] = true
		if j.access.url != "" && (j.unanswered || j.running && now.Sub(j.startedAt) >= suspectAfter) {
			suspects[j.route()] = true
		}
		j.unanswered = false
	}
	for r, s := range c.routes {
		switch {
		case s.checking || now.Before(s.nextCheck):
			delete(suspects, r)
		case s.blocked && inUse[r.to] && c.takesWork(r.server):
			suspects[r] = true
		default:
			delete(c.routes, r)
		}
	}
	for r := range suspects {
		wasBlocked := c.routes[r].blocked
		c.routes[r] = routeState{blocked: wasBlocked, checking: true}
		running.Go(func() error {
			c.recordCheck(r, c.check(ctx, r, wasBlocked))
			return nil
		})
	}
}

// check reports whether a route is blocked. While no witness reaches the store, the last verdict stands.
func (c *Controller) check(ctx context.Context, r route, wasBlocked bool) (blocked bool) {
	for range checkRounds {
		err := c.probe(ctx, r, suspectTimeout)
		if errs.KindOf(err) != errs.Unavailable {
			return false
		}
		if wasBlocked || !c.anotherReaches(ctx, r) {
			return wasBlocked
		}
	}
	return c.takesWork(r.server)
}

// anotherReaches asks a few other servers, chosen at random, until one reaches the store.
func (c *Controller) anotherReaches(ctx context.Context, r route) bool {
	c.mu.Lock()
	others := slices.DeleteFunc(c.serversFor(c.store.View(), r.to), func(id layout.ServerID) bool { return id == r.server })
	c.mu.Unlock()
	for range min(len(others), maxWitnesses) {
		i := int(c.rt.Uint64() % uint64(len(others)))
		if err := c.probe(ctx, route{others[i], r.to}, witnessTimeout); err == nil {
			return true
		}
		others = slices.Delete(others, i, i+1)
	}
	return false
}

// probe has a server look up one object, by inspecting a policy without a tenant. Its error is Unavailable if there
// is no answer in time.
func (c *Controller) probe(ctx context.Context, r route, timeout time.Duration) error {
	began := c.rt.Now()
	ctx, cancel := c.rt.WithTimeout(ctx, timeout)
	defer cancel()
	_, err := c.call(ctx, r.server, &pb.RunArchiveJobRequest{Inspect: &pb.Policy{Volume: "@",
		Url: r.to.url, Endpoint: r.to.endpoint, Region: r.to.region, Profile: r.to.profile, CredentialsFile: r.to.credentials}})
	if err != nil && (errs.KindOf(err) == errs.Deadline || c.rt.Now().Sub(began) >= timeout) {
		return errs.As(err, errs.Unavailable, "")
	}
	return err
}

// recordCheck stores a verdict. It cancels the jobs on a route that is newly blocked, which then continue on other servers.
func (c *Controller) recordCheck(r route, blocked bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if blocked && !c.routes[r].blocked {
		c.leader.EventLog.Add("store-unreachable", r.describe(c.store.View()))
		for _, j := range c.jobs {
			if j.running && j.route() == r {
				j.cancel()
			}
		}
	}
	c.routes[r] = routeState{blocked: blocked, nextCheck: c.rt.Now().Add(checkEvery)}
}

func (c *Controller) takesWork(id layout.ServerID) bool {
	server, _ := c.store.View().Server(id)
	return c.leader.TakesWork(&server)
}

// serversFor lists the chunk servers that may run a store's jobs. Servers whose route is blocked are listed
// only if there are no others, so that the jobs then fail visibly. The caller holds mu.
func (c *Controller) serversFor(view *state.View, to access) (ids []layout.ServerID) {
	var blocked []layout.ServerID
	for _, s := range view.Servers() {
		switch {
		case !c.leader.TakesWork(&s):
		case c.routes[route{s.ID, to}].blocked:
			blocked = append(blocked, s.ID)
		default:
			ids = append(ids, s.ID)
		}
	}
	if len(ids) == 0 {
		return blocked
	}
	return ids
}

// BlockedRoutes implements status.Policies.
func (c *Controller) BlockedRoutes(view *state.View) (texts []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for r, s := range c.routes {
		if s.blocked {
			texts = append(texts, r.describe(view))
		}
	}
	slices.Sort(texts)
	return slices.Compact(texts)
}

func (r route) describe(view *state.View) string {
	server, _ := view.Server(r.server)
	return fmt.Sprintf("chunk server %d at %s cannot reach the store %s, so other servers run its jobs", r.server, server.DataAddress, cmp.Or(r.to.endpoint, r.to.url))
}
