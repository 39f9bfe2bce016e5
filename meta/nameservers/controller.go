package nameservers

import (
	"context"
	"maps"
	"sync"
	"time"

	"strake/files"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/consensus"
	"strake/meta/fleet"
	"strake/meta/leader"
	"strake/meta/state"
	"strake/meta/status"
	"strake/proto/filespb"
	"strake/proto/pb"
)

const (
	// pollInterval is how often the leader looks for file systems without a name server.
	pollInterval = 100 * time.Millisecond
	startTimeout = time.Second
	// A name server that has run for stableAfter resets the delay between starts.
	stableAfter = 10 * time.Second
)

var startDelay = task.Backoff{First: time.Second, Max: 8 * time.Second}

// Controller implements filespb.FileSystemsServer. It is safe for concurrent use.
type Controller struct {
	filespb.UnimplementedFileSystemsServer
	leader *leader.Leader
	store  *consensus.Store
	status *status.Reporter
	rt     task.Runtime
	lost   fleet.Summary[state.LostSegments]
	fill   [len(layout.Tiers)]fleet.Summary[tierFill]

	mu    sync.Mutex
	known map[layout.VolumeID]*fileSystem // guarded by mu
}

// fileSystem is what the leader has learned about a file system in this term.
type fileSystem struct {
	report *filespb.NameServer      // never changed in place
	epoch  layout.Epoch             // the epoch of the report
	held   *filespb.HeldBySnapshots // from the report; may be nil

	server    layout.ServerID // the server that was last asked to start it, or that reported
	starts    int             // consecutive start attempts
	startedAt time.Time
	removals  int       // number of WhileStopped calls in progress
	servedAt  time.Time // when it was last served, or when this term first saw it
	damagedAt time.Time // since when its index has seemed damaged; zero if it does not

	lastUnstalledAt time.Time // when its log was last seen not to be stalled
	stallMovedAt    time.Time // when a stalled log last moved its name server
	witnesses       witnesses

	spacePressure spacePressure    // used only if the file system is a cache
	sealUpTo      layout.SegmentID // the last segment that a backup wants sealed
}

// New returns a Controller. It starts no name server until Run.
func New(l *leader.Leader, reporter *status.Reporter) *Controller {
	return &Controller{leader: l, store: l.Store, status: reporter, rt: l.Store.Runtime, known: map[layout.VolumeID]*fileSystem{}}
}

// with runs f on a file system's entry, under mu.
func (c *Controller) with(id layout.VolumeID, f func(*fileSystem)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.known[id] == nil {
		c.known[id] = &fileSystem{}
	}
	f(c.known[id])
}

// Server returns the last report of an index volume's name server, or nil if it has none.
func (c *Controller) Server(index *state.Volume) (report *filespb.NameServer) {
	c.with(index.ID, func(fs *fileSystem) {
		if index.Holder != 0 && fs.epoch == index.Epoch {
			report = fs.report
		}
	})
	return report
}

// Run keeps the name servers running for one term, until ctx ends.
func (c *Controller) Run(ctx context.Context) {
	c.mu.Lock()
	for _, fs := range c.known {
		fs.servedAt, fs.lastUnstalledAt = time.Time{}, time.Time{} // discard the times of an earlier term
	}
	c.mu.Unlock()
	calls := task.Scope{RT: c.rt}
	defer calls.Close()
	for c.rt.Sleep(ctx, pollInterval) == nil {
		if !c.leader.Leading() {
			continue
		}
		view := c.store.View()
		for _, v := range view.FileSystems() {
			c.noteHealth(v)
			c.evictIfUnfit(ctx, view, v)
			if holder, _ := view.Session(v.Holder); v.Removed || v.Holder != 0 && !holder.Janitor {
				continue
			}
			if server := c.nextServer(v.ID, c.candidates(view, v)); server != 0 {
				calls.Go(func() { c.start(ctx, server, v) })
			}
		}
		c.mu.Lock()
		maps.DeleteFunc(c.known, func(id layout.VolumeID, fs *fileSystem) bool {
			v, ok := view.Volume(id)
			return fs.removals == 0 && (!ok || v.Removed)
		})
		c.mu.Unlock()
	}
}

// nextServer returns the chunk server to ask, or 0 if no start is due. It chooses a server with the fewest
// name servers. After a failure it goes round-robin instead, because the last server may fail again.
func (c *Controller) nextServer(id layout.VolumeID, candidates []layout.ServerID) (best layout.ServerID) {
	c.with(id, func(fs *fileSystem) {
		waited := c.rt.Now().Sub(fs.startedAt)
		if fs.removals > 0 || fs.starts > 0 && waited < startDelay.Delay(fs.starts) {
			return
		}
		if fs.report.GetReady() && waited > stableAfter {
			fs.starts = 0
		}
		load := map[layout.ServerID]int{}
		for _, other := range c.known {
			load[other.server]++
		}
		if fs.report.GetProblem() == files.LogStalled || fs.server != 0 && fs.server == fs.witnesses.left { // a failed start
			fs.starts = max(fs.starts, 1)
		}
		for _, server := range candidates {
			if server == fs.witnesses.left && len(candidates) > 1 {
				continue
			}
			better := load[server] < load[best]
			if fs.starts > 0 {
				better = best <= fs.server && server > fs.server
			}
			if best == 0 || better {
				best = server
			}
		}
		if best != 0 {
			fs.server, fs.startedAt, fs.starts, fs.report = best, c.rt.Now(), fs.starts+1, nil
		}
	})
	return best
}

func (c *Controller) start(ctx context.Context, id layout.ServerID, v *state.Volume) {
	ctx, cancel := c.rt.WithTimeout(ctx, startTimeout)
	defer cancel()
	host, err := c.host(id)
	if err == nil {
		_, err = host.StartNameServer(ctx, &filespb.StartNameServerRequest{Id: uint64(v.ID), Tenant: v.Tenant, Name: v.Name, Server: uint64(id)})
	}
	if err = pb.FromStatus(err); err != nil && errs.KindOf(err) != errs.Canceled {
		c.store.Log.Warn("starting a name server failed", "file_system", v.FullName(), "server", id, "err", err)
	}
}

func (c *Controller) host(id layout.ServerID) (filespb.NameServersClient, error) {
	server, _ := c.store.View().Server(id)
	conn, err := c.store.Dial(server.ControlAddress)
	return filespb.NewNameServersClient(conn), err
}
