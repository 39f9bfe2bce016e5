package nameservers

import (
	"context"
	"fmt"
	"slices"
	"time"

	"strake/files"
	"strake/internal/layout"
	"strake/meta/state"
)

const (
	// stallConfirmed is how long the leader must see a stalled log before it acts. The stalled write may
	// only have been waiting for this leader's election.
	stallConfirmed = 5 * time.Second
	// stallRetry is the time between moves of a name server whose log stalls wherever it runs.
	stallRetry = 2 * time.Minute
)

// evictIfUnfit ends the session of a name server that renews its lease although it cannot work. That
// frees the lease. Its successor fences it and waits for its reads to end, as after any lost session.
func (c *Controller) evictIfUnfit(ctx context.Context, view *state.View, index *state.Volume) {
	holder, _ := view.Session(index.Holder)
	if !layout.IsJobNamed(holder.Owner, layout.NameServerJob) {
		return
	}
	stalled := c.Server(index).GetProblem() == files.LogStalled && c.canWriteElsewhere(view, index)
	var host layout.ServerID
	var reason string
	var unreached bool
	c.with(index.ID, func(fs *fileSystem) {
		host = fs.server
		unreached = fs.witnesses.shouldMove(host, c.rt.Now())
		if fs.stallIsDue(stalled, c.rt.Now()) {
			reason = files.LogStalled
		}
	})
	if unreached && len(c.candidates(view, index)) > 1 && c.canWriteElsewhere(view, index) {
		reason = fmt.Sprintf("several client hosts cannot connect to chunk server %d", host)
	}
	if c.leader.Alive.Pausing(host) && c.canWriteElsewhere(view, index) {
		reason = fmt.Sprintf("chunk server %d keeps pausing", host)
	}
	if c.leader.Links.Faulty(host) && len(c.candidates(view, index)) > 0 {
		reason = "its chunk server's network link is faulty"
	}
	if reason == "" {
		return
	}
	if err := c.store.Do(ctx, state.ExpireSession{Session: index.Holder}); err != nil {
		c.store.Log.Warn("cannot end a name server's session", "file_system", index.FullName(), "server", host, "err", err)
		return
	}
	if unreached {
		c.with(index.ID, func(fs *fileSystem) { fs.witnesses.noteMove(host, c.rt.Now()) })
	}
	c.store.Log.Warn("moving a name server", "file_system", index.FullName(), "server", host, "reason", reason)
	c.leader.EventLog.Add("name-server-moved", "file system "+index.FullName()+": "+reason)
}

// stallIsDue records whether the log is stalled, and reports whether the name server should move now.
func (fs *fileSystem) stallIsDue(stalled bool, now time.Time) bool {
	if !stalled || fs.lastUnstalledAt.IsZero() {
		fs.lastUnstalledAt = now
	}
	if now.Sub(fs.lastUnstalledAt) < stallConfirmed || now.Sub(fs.stallMovedAt) < stallRetry {
		return false
	}
	fs.stallMovedAt = now
	return true
}

// canWriteElsewhere reports whether the cell has the servers and the space for a successor to load and write the index.
// If not, a stalled name server is better than none, because it still answers reads.
func (c *Controller) canWriteElsewhere(view *state.View, index *state.Volume) bool {
	if len(c.candidates(view, index)) <= int(index.Geometry.M) || c.leader.Space.IndexFull(view, index) || c.leader.Space.Short(index) {
		return false
	}
	lost := c.lost.Get(view, c.rt.Now(), func() state.LostSegments { return view.Lost(c.leader.Alive.Present) })
	if len(lost.InHead(index)) > 0 {
		return false
	}
	usable := func(p state.Placement) bool {
		d, _ := view.Device(p.Device)
		return view.Serves(d.ID) && !c.leader.Links.Faulty(d.Server)
	}
	for seg := range view.AllUnsealed(index.ID) {
		if missing := slices.DeleteFunc(slices.Clone(seg.Placements), usable); len(missing) > int(seg.Geometry.M) {
			return false
		}
	}
	return true
}
