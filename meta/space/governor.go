package space

import (
	"slices"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/internal/plantedbug"
	"strake/internal/space/backpressure"
	"strake/internal/space/govern"
	"strake/meta/consensus"
	"strake/meta/fleet"
	"strake/meta/placement"
	"strake/meta/session"
	"strake/meta/state"
	"strake/proto/pb"
)

// Governor divides space among the volumes, for one metadata server. It is safe for concurrent use.
type Governor struct {
	// CachesCanGiveWay is called when a writer was refused space by a tier or by a tenant's quota. It reports whether
	// caches are freeing space for the writer. It may be nil, and is set before the first call.
	CachesCanGiveWay func(view *state.View, tier layout.Tier, tenant string) bool
	// FaultyLink reports whether placement avoids a server because it is hard to reach. It may be nil, and is set
	// before the first call.
	FaultyLink func(layout.ServerID) bool

	store    *consensus.Store
	alive    *fleet.Liveness
	sessions *session.Table
	// willClean reports whether a chunk server collects the garbage of a volume that has no
	// writer, or soon will.
	willClean func(*state.View, *state.Volume) bool
	summary   fleet.Summary[*usageSummary]

	mu          sync.Mutex
	core        *govern.Core                 // guarded by mu
	exclusive   map[layout.VolumeID]measured // guarded by mu
	work        work                         // guarded by mu
	tallies     map[layout.VolumeID]tally    // guarded by mu
	overdrafts  overdrafts                   // guarded by mu
	keptTallies int                          // guarded by mu: the number of tallies after the last forgetTallies
}

// New returns a Governor. It never calls willClean with its lock held.
func New(store *consensus.Store, alive *fleet.Liveness, sessions *session.Table, willClean func(*state.View, *state.Volume) bool) *Governor {
	g := &Governor{store: store, alive: alive, sessions: sessions, willClean: willClean}
	g.Begin()
	return g
}

// Begin starts a term.
func (g *Governor) Begin() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.core, g.work = govern.New(), work{}
	g.exclusive, g.tallies = map[layout.VolumeID]measured{}, map[layout.VolumeID]tally{}
	g.overdrafts = newOverdrafts()
}

func (g *Governor) now() time.Time { return g.store.Runtime.Now() }

// cluster returns the devices with their latest usage statistics.
func (g *Governor) cluster(view *state.View) placement.Cluster {
	return placement.Of(view, g.alive.Present, g.alive.Usage)
}

// Report takes the report of a volume's writer, and returns how urgent its garbage is.
func (g *Governor) Report(view *state.View, v *state.Volume, r *pb.ReportSpaceRequest) *pb.ReportSpaceReply {
	bounded := func(n uint64) int64 { return int64(min(n, v.StoredBytes+v.ReservedBytes)) }
	report := backpressure.Report{Needed: bounded(r.GetNeeded()), Garbage: bounded(r.GetGarbage()), Reclaimable: bounded(r.GetReclaimable()),
		WriteLimit: int64(r.GetWriteLimit()), Waiting: r.GetWaiting(), Unmeasured: r.GetUnmeasured(), Shortage: r.GetShortage(),
		Stamp: r.GetVolumeStamp(), DataShards: uint8(r.GetDataShards())}
	healthy := g.noteHealthy(view, v.Tier)
	g.mu.Lock()
	g.core.Record(g.now(), v.ID, v.Epoch, scopesOf(v), report)
	g.noteExclusive(v, r)
	limits := g.limits(view, v)
	a, shortageBegins := g.core.Answer(g.now(), limits)
	a.FullWidth, a.SmallShard = g.core.Repacking(g.now(), limits, view.Cell().ShardLength)
	g.mu.Unlock()
	if a.Level() == backpressure.Ample { // Placement then prefers a narrow segment to an unhealthy server.
		a.DataShards = min(a.DataShards, govern.DataShards(v.Geometry, healthy))
	}
	if shortageBegins {
		g.wakeWriters(view, 0, func(other *state.Volume) bool { return inScope(other, limits.Refusing().Scope) })
	}
	if report.Stuck() {
		a.Reclaiming = !plantedbug.Is(plantedbug.RefusedWhileReclaiming) && (a.Reclaiming || g.keepsWaiting(view, limits))
	}
	return &pb.ReportSpaceReply{Room: uint64(a.Room), Headroom: uint64(a.Headroom), Collect: a.Collect, Unpaced: a.Unpaced, Shortage: a.Shortage,
		Reclaiming: a.Reclaiming, DataShards: uint32(a.DataShards), DownPermille: uint32(a.DownPermille), FullWidth: a.FullWidth, SmallShard: uint64(a.SmallShard)}
}

// keepsWaiting reports whether a stuck writer, whose own collector cannot free space for it, may still get
// a segment from work that no collector reports.
func (g *Governor) keepsWaiting(view *state.View, limits *govern.Limits) bool {
	scope := limits.Refusing().Scope
	if hasUncountedDeletions(view, scope) || g.CachesCanGiveWay != nil && g.CachesCanGiveWay(view, scope.Tier, scope.Tenant) {
		return true
	}
	var writers []govern.Writer
	for v := range branches(view, scope.Tenant) {
		if !inScope(v, scope) {
			continue
		}
		if g.serverFrees(view, v) {
			return true
		}
		if v.Holder != 0 {
			writers = append(writers, govern.Writer{Volume: v.ID, Epoch: v.Epoch, Stamp: HeldStamp(view, v)})
		}
	}
	stored := storedIn(view, scope)
	g.mu.Lock()
	wait, remind := g.core.KeepsWaiting(g.now(), limits, stored, writers)
	g.mu.Unlock()
	if v, ok := view.Volume(remind); ok {
		g.wake(&v)
	}
	return wait
}

// storedIn returns what the volumes of a scope store.
func storedIn(view *state.View, scope govern.Scope) (bytes int64) {
	for v := range branches(view, scope.Tenant) {
		if inScope(v, scope) {
			bytes += int64(v.StoredBytes)
		}
	}
	return bytes
}

// serverFrees reports whether a chunk server recovers a volume or collects its garbage, or soon will.
func (g *Governor) serverFrees(view *state.View, v *state.Volume) bool {
	if v.Holder == 0 {
		awaitsRecovery := v.Unsealed > 0 && v.Undecided == "" && !v.Purged
		return awaitsRecovery || g.willClean(view, v)
	}
	holder, _ := view.Session(v.Holder)
	return holder.Janitor && !v.Flattening
}

// Grant returns what a volume may allocate now.
func (g *Governor) Grant(view *state.View, v *state.Volume) govern.Grant {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.core.Grant(g.now(), g.limits(view, v))
}

// Allocated accounts for segments whose shards were just created, until heartbeats report them. forWrites
// means that the application can write to one of them. Once the cell is filling up, each
// allocation wakes the volume's collector.
func (g *Governor) Allocated(view *state.View, segments []state.Segment, forWrites bool) {
	for i := range segments {
		for _, p := range segments[i].Placements {
			g.alive.Charge(p.Device, uint64(segments[i].ShardLength))
		}
	}
	if len(segments) == 0 || segments[0].Map {
		return
	}
	v, _ := view.Volume(segments[0].Volume)
	g.mu.Lock()
	if forWrites {
		g.core.Served(v.ID)
	}
	level := g.limits(view, &v).Tightest().Level()
	g.mu.Unlock()
	if level >= backpressure.Filling {
		g.wake(&v)
	}
}

// Deleted accounts for a segment whose shards were just deleted, until heartbeats report the freed space.
func (g *Governor) Deleted(s *state.Segment) {
	if s.State == state.Dropped { // Its shards may have been short, or never created.
		return
	}
	for i, p := range s.Placements {
		g.alive.Free(p.Device, uint64(allocatedBytes(s, i)))
	}
}

// Finalized is Deleted for the unused tail of a segment.
func (g *Governor) Finalized(s *state.Segment) {
	for i, p := range s.Placements {
		g.alive.Free(p.Device, uint64(tailBytes(s, i)))
	}
}

// Tick asks the writers that compete for scarce space to report. The leader calls it every second.
func (g *Governor) Tick(view *state.View) {
	for _, tier := range layout.Tiers {
		g.noteHealthy(view, tier)
	}
	g.mu.Lock()
	anyShort := g.core.Tick(g.now())
	g.forgetExclusive(view)
	g.forgetTallies(view)
	g.forgetOverdrafts(view)
	g.mu.Unlock()
	if anyShort {
		g.wakeWriters(view, govern.ReportAge, g.Short)
	}
}

// wakeWriters wakes the collectors of some volumes, if their last report has at least the given age.
func (g *Governor) wakeWriters(view *state.View, age time.Duration, of func(*state.Volume) bool) {
	view.EachVolume(func(v *state.Volume) {
		if v.Holder == 0 || !of(v) {
			return
		}
		if r, ok := g.reportOf(v); !ok || g.now().Sub(r.At) >= age {
			g.wake(v)
		}
	})
}

func (g *Governor) wake(v *state.Volume) {
	g.sessions.Notify(v.Holder, &pb.SessionEvent{Kind: pb.SessionEvent_COLLECT, Volume: uint64(v.ID)})
}

func (g *Governor) reportOf(v *state.Volume) (govern.Reported, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.core.Last(v.ID, writerEpoch(v))
}

// Short reports whether a volume competes for space that has recently been scarce.
func (g *Governor) Short(v *state.Volume) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.core.Short(g.now(), scopesOf(v))
}

// writerEpoch returns the epoch of a volume's writer, or 0 if it has none.
func writerEpoch(v *state.Volume) layout.Epoch {
	if v.Holder == 0 {
		return 0
	}
	return v.Epoch
}

func scopesOf(v *state.Volume) [2]govern.Scope { return govern.ScopesOf(v.Tier, v.Tenant) }

func inScope(v *state.Volume, scope govern.Scope) bool {
	scopes := scopesOf(v)
	return slices.Contains(scopes[:], scope)
}
