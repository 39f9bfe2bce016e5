package space

import (
	"slices"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/internal/planted"
	"strake/meta/internal/consensus"
	"strake/meta/internal/fleet"
	"strake/meta/internal/session"
	"strake/meta/state"
	"strake/proto/pb"
)

const (
	// shortFor is how long a scope counts as short of space after an allocation found it so.
	shortFor = 3 * time.Second
	// reportAge is the age of a report at which a short scope asks for another.
	reportAge = 5 * time.Second
)

// Governor divides space among the volumes, for one metadata server. It is safe for concurrent use.
type Governor struct {
	// CachesCanGiveWay is told of a writer that a tier, or else a tenant's quota, has refused. It reports whether caches
	// are freeing space for it. It may be nil, and is set before the first call.
	CachesCanGiveWay func(view *state.View, tier layout.Tier, tenant string) bool

	store    *consensus.Store
	alive    *fleet.Liveness
	sessions *session.Table
	// willClean reports whether a chunk server collects the garbage of a volume that has no
	// writer, or soon will.
	willClean func(*state.View, *state.Volume) bool
	summary   fleet.Summary[*survey]

	mu        sync.Mutex
	reports   map[layout.VolumeID]report   // guarded by mu
	exclusive map[layout.VolumeID]measured // guarded by mu
	unheld    map[layout.VolumeID]unheld   // guarded by mu
	downAt    [len(layout.Tiers)]time.Time // guarded by mu: when a survey last found a device down
	shortAt   map[scope]time.Time          // guarded by mu: when each was last short
	shortages map[scope]shortage           // guarded by mu
}

// report is what a volume's collector last reported. See pb.ReportSpaceRequest.
type report struct {
	at                           time.Time
	epoch                        layout.Epoch
	needed, garbage, reclaimable int64
	writeLimit                   int64
	waiting, unmeasured          bool
	shortage, stamp              uint64
	fullSince                    time.Time // see settling
	dataShards                   uint32
}

// current reports whether the report is from the volume's writer.
func (r *report) current(v *state.Volume) bool { return v.Holder != 0 && r.epoch == v.Epoch }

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
	g.reports, g.exclusive = map[layout.VolumeID]report{}, map[layout.VolumeID]measured{}
	g.unheld = map[layout.VolumeID]unheld{}
	g.shortAt, g.shortages = map[scope]time.Time{}, map[scope]shortage{}
}

// Report takes the report of a volume's writer, and returns how urgent its garbage is.
func (g *Governor) Report(view *state.View, v *state.Volume, r *pb.ReportSpaceRequest) *pb.ReportSpaceReply {
	bounded := func(n uint64) int64 { return int64(min(n, v.StoredBytes+v.ReservedBytes)) }
	own := report{at: g.store.Runtime.Now(), epoch: v.Epoch, needed: bounded(r.GetNeeded()), garbage: bounded(r.GetGarbage()),
		reclaimable: bounded(r.GetReclaimable()), writeLimit: int64(r.GetWriteLimit()), waiting: r.GetWaiting(), shortage: r.GetShortage(),
		unmeasured: r.GetUnmeasured(), stamp: r.GetVolumeStamp(), dataShards: r.GetDataShards()}
	stuck := own.waiting && own.reclaimable == 0
	g.mu.Lock()
	if last := g.reports[v.ID]; last.current(v) {
		own.fullSince = last.fullSince
	}
	g.reports[v.ID] = own
	g.noteExclusive(v, r)
	limits := g.limits(view, v)
	l := tightest(limits)
	reply := &pb.ReportSpaceReply{Room: uint64(max(l.room, 0)), Headroom: uint64(l.headroom), Collect: l.pays(own.reclaimable),
		DataShards: limits[0].pool.dataShards(v.Geometry)}
	reply.DownPermille = uint32(l.pool.down / max((l.pool.down+l.pool.total)/1000, 1))
	refusing := refusing(limits, v)
	began := stuck && g.extendShortage(refusing.scope)
	reply.Shortage = g.shortageOf(v)
	reply.Unpaced = !reply.Collect && own.reclaimable > 0 && (own.waiting || reply.Shortage != 0)
	reply.Collect = reply.Collect || reply.Unpaced
	g.mu.Unlock()
	if began {
		g.wakeWriters(view, []scope{refusing.scope}, 0)
	}
	reply.Reclaiming = stuck && !planted.Is(planted.RefusedWhileReclaiming) && (g.reclaiming(view, v, &refusing, &limits[0].pool) || g.settling(v))
	return reply
}

// Tick asks the writers that compete for scarce space to report. The leader calls it every second.
func (g *Governor) Tick(view *state.View) {
	var short []scope
	g.mu.Lock()
	for s, at := range g.shortAt {
		if g.store.Runtime.Now().Sub(at) < shortFor {
			short = append(short, s) // the order does not matter
		} else {
			delete(g.shortAt, s)
			delete(g.shortages, s)
		}
	}
	g.forgetExclusive(view)
	g.mu.Unlock()
	if len(short) > 0 {
		g.wakeWriters(view, short, reportAge)
	}
}

// wakeWriters wakes the collectors in some scopes whose last report has at least the given age.
func (g *Governor) wakeWriters(view *state.View, scopes []scope, age time.Duration) {
	view.EachVolume(func(v *state.Volume) {
		if v.Holder == 0 || !slices.ContainsFunc(scopes, func(s scope) bool { return s.has(v) }) {
			return
		}
		if r, ok := g.reportOf(v); !ok || g.store.Runtime.Now().Sub(r.at) >= age {
			g.wake(v)
		}
	})
}

func (g *Governor) wake(v *state.Volume) {
	g.sessions.Notify(v.Holder, &pb.SessionEvent{Kind: pb.SessionEvent_COLLECT, Volume: uint64(v.ID)})
}

func (g *Governor) reportOf(v *state.Volume) (report, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	r, ok := g.reports[v.ID]
	return r, ok && r.current(v)
}

// Short reports whether a volume competes for space that has just been short.
func (g *Governor) Short(v *state.Volume) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	_, tier := g.shortAt[scope{tier: v.Tier}]
	_, quota := g.shortAt[scope{tenant: v.Tenant}]
	return tier || quota
}

// Garbage returns a volume's garbage by its writer's report, or else by its last map root.
func (g *Governor) Garbage(v *state.Volume) uint64 {
	if r, ok := g.reportOf(v); ok {
		return uint64(r.garbage)
	}
	return v.Garbage()
}
