package nameservers

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"strake/files"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/state"
	"strake/meta/wire"
)

// Probes between servers cannot see the clients' network, so nodes report when they cannot connect to their name
// server. Tenants send those reports, so they count only for their own file system, and never against a chunk server.
const (
	// A host is stuck once it has reported for stuckAfter, without a pause of reportGap.
	stuckAfter = 6 * time.Second
	reportGap  = 4 * time.Second
	// forgetAfter is how long a host must go without a report to count as served. It is longer than the
	// interruption that a move causes.
	forgetAfter = 15 * time.Second
	// minWitnesses is how many stuck hosts it takes to move a name server.
	minWitnesses  = 2
	maxWitnesses  = 1024 // per file system
	maxHostsNamed = 3
	// avoidFor is how long a name server stays away from the chunk server that it has left, and how long
	// the status reports the move.
	avoidFor = 10 * time.Minute

	clientNetworkHint = "\ncheck the firewalls and the network between those machines"
)

// moveDelay is the backoff between moves for hosts that earlier moves have not helped. Their own links are
// probably at fault.
var moveDelay = task.Backoff{First: 2 * time.Minute, Max: time.Hour}

// witness is a client host that cannot connect to a chunk server.
type witness struct {
	server      layout.ServerID
	since, last time.Time // times of its first and latest reports
	moves       int       // number of name server moves that it has caused
	countsFrom  time.Time // when it may cause another move
}

// witnesses holds the reports about one file system. The zero value has none.
type witnesses struct {
	byHost map[string]witness
	// These fields describe the last move: the chunk server that the name server left, when it left, and
	// the hosts that caused the move.
	left    layout.ServerID
	leftAt  time.Time
	leftFor []string
}

func (ws *witnesses) add(host string, server layout.ServerID, now time.Time) {
	w, known := ws.byHost[host]
	if !known && len(ws.byHost) >= maxWitnesses {
		return
	}
	if w.server != server || now.Sub(w.last) > reportGap {
		w.server, w.since = server, now
	}
	w.last = now
	if ws.byHost == nil {
		ws.byHost = map[string]witness{}
	}
	ws.byHost[host] = w
}

// expire forgets old reports and an old move.
func (ws *witnesses) expire(now time.Time) {
	maps.DeleteFunc(ws.byHost, func(_ string, w witness) bool { return now.Sub(w.last) > forgetAfter })
	if now.Sub(ws.leftAt) > avoidFor {
		ws.left, ws.leftFor = 0, nil
	}
}

// stuck lists the hosts that cannot connect to a chunk server.
func (ws *witnesses) stuck(server layout.ServerID, now time.Time) (hosts []string) {
	for host, w := range ws.byHost {
		if w.server == server && w.last.Sub(w.since) >= stuckAfter && now.Sub(w.last) <= reportGap {
			hosts = append(hosts, host)
		}
	}
	slices.Sort(hosts)
	return hosts
}

// shouldMove reports whether the name server should leave a chunk server.
func (ws *witnesses) shouldMove(server layout.ServerID, now time.Time) bool {
	waits := func(host string) bool { return now.Before(ws.byHost[host].countsFrom) }
	return len(slices.DeleteFunc(ws.stuck(server, now), waits)) >= minWitnesses
}

// noteMove counts a move against all hosts that are reporting, including those that are not yet stuck.
func (ws *witnesses) noteMove(from layout.ServerID, now time.Time) {
	ws.left, ws.leftAt, ws.leftFor = from, now, slices.Sorted(maps.Keys(ws.byHost))
	for host, w := range ws.byHost {
		w.moves++
		w.countsFrom = now.Add(moveDelay.Delay(w.moves))
		ws.byHost[host] = w
	}
}

// noteUnreached records the connection failure that a call may report. It ignores reports about a server
// that the cell already knows has failed.
func (c *Controller) noteUnreached(ctx context.Context, view *state.View, index *state.Volume) {
	id, reported := files.Unreached(ctx)
	if server, _ := view.Server(id); reported && c.leader.TakesWork(&server) {
		c.with(index.ID, func(fs *fileSystem) { fs.witnesses.add(wire.CallerHost(ctx), id, c.rt.Now()) })
	}
}

// describeUnreached says which hosts cannot connect to a name server, or else why it has moved. Either text may be empty.
func (c *Controller) describeUnreached(view *state.View, index *state.Volume) (problem, warning string) {
	c.with(index.ID, func(fs *fileSystem) {
		ws := &fs.witnesses
		switch stuck := ws.stuck(fs.server, c.rt.Now()); {
		case len(stuck) >= minWitnesses:
			problem = fmt.Sprintf("file system %s is not served to several hosts: %s"+clientNetworkHint, index.FullName(), noConnection(view, stuck, fs.server))
		case len(stuck) > 0:
			warning = fmt.Sprintf("file system %s is not served to one host: %s"+clientNetworkHint, index.FullName(), noConnection(view, stuck, fs.server))
		case ws.left != 0:
			warning = fmt.Sprintf("the name server of file system %s has moved: %s"+clientNetworkHint, index.FullName(), noConnection(view, ws.leftFor, ws.left))
		}
	})
	return problem, warning
}

func noConnection(view *state.View, hosts []string, id layout.ServerID) string {
	names := strings.Join(hosts[:min(len(hosts), maxHostsNamed)], ", ")
	if len(hosts) > maxHostsNamed {
		names += fmt.Sprintf(" and %d more", len(hosts)-maxHostsNamed)
	}
	server, _ := view.Server(id)
	return fmt.Sprintf("%s could not connect over the network to chunk server %d at %s", names, id, server.ControlAddress)
}
