package archivejobs

import (
	"cmp"
	"slices"
	"time"

	"strake/internal/layout"
	"strake/meta/state"
)

// A chunk server runs one job of each kind, which bounds its memory and keeps policies from delaying staging. The first copy of a
// large volume can take hours, so a backup or a standby's job that has waited for longWait may share a
// server with other jobs of its kind, up to maxSharing.
const (
	longWait   = 20 * time.Second
	maxSharing = 3
)

// slot counts the running jobs of one kind on one server.
type slot struct {
	kind   jobKind
	server layout.ServerID
}

// dispatch starts the jobs that are due, as far as servers are free. The one that has waited longest goes
// first (I3 in doc.go).
func (c *Controller) dispatch(view *state.View) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var due []jobKey
	load := map[slot]int{}
	for key, j := range c.jobs {
		if j.running {
			load[slot{key.kind, j.server}]++
		} else if j.launch != nil {
			due = append(due, key)
		}
	}
	slices.SortFunc(due, func(a, b jobKey) int {
		return cmp.Or(c.jobs[a].dueSince.Compare(c.jobs[b].dueSince), cmp.Compare(a.kind, b.kind), cmp.Compare(a.key, b.key))
	})
	for _, key := range due {
		j := c.jobs[key]
		if server, ok := c.chooseServer(view, key.kind, j, load); ok {
			load[slot{key.kind, server}]++
			j.launch(server)
		}
		j.launch = nil
	}
}

// chooseServer returns a chunk server with the fewest jobs of a kind, if that server has a free slot.
// Successive runs of a job rotate among such servers.
func (c *Controller) chooseServer(view *state.View, kind jobKind, j *job, load map[slot]int) (best layout.ServerID, ok bool) {
	if kind == snapshotJob {
		return 0, load[slot{kind, 0}] < maxSnapshotsAtOnce
	}
	room := 1
	if (kind == policyJob || kind == listingJob || kind == stepJob) && c.rt.Now().Sub(j.dueSince) >= longWait {
		room = maxSharing
	}
	servers := c.serversFor(view, j.nextAccess)
	for others := 0; others < room && best == 0; others++ {
		for _, id := range servers {
			if load[slot{kind, id}] == others && (best == 0 || best <= j.server && id > j.server) {
				best = id
			}
		}
	}
	return best, best != 0
}
