package sim

import (
	"context"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"strake/client/simclient"
	"strake/e2e/sim/des"
	"strake/e2e/sim/workload"
	"strake/internal/errs"
	"strake/internal/layout"
)

// world is a process's view of the simulation.
type world struct {
	s *Sim
	*des.Process
}

func (w world) MetaServers() int { return metaServers }
func (w world) Meta(server int, request proto.Message, done func(any, error)) {
	caller := context.Background()
	if w.s.features.tenants && int(w.Node) >= metaServers+len(w.s.chunks) {
		caller = clientOf(layout.DefaultTenant)
	}
	w.s.metaCall(caller, w.Process, server, request, done)
}

// ServerAt implements simclient.World. A chunk server's address is its number.
func (w world) ServerAt(addr string) layout.ServerID {
	number, _ := strconv.Atoi(addr) // register formatted it from a number
	return w.s.chunks[number].id
}

func (w world) Chunk(server layout.ServerID, request any, done func(*simclient.ChunkReply, error)) {
	to := w.s.servers[server]
	if to == nil {
		w.After(des.LeastDelay, func() { done(nil, errs.New(errs.Unavailable, "", "no address known for server %d", server)) })
		return
	}
	w.s.call(w.Process, to, request, done)
}

// watcher is the observer of one process.
type watcher struct {
	*Sim
	p *des.Process
}

// Decided implements simclient.Observer. It is called when a recovery has decided where the log ends. Some
// recovering processes are then paused for so long that another takes over. Others are marked to be killed
// before they seal the tail (recoveryfaults.go).
func (w watcher) Decided(v layout.VolumeID, e layout.Epoch, d simclient.Decision, err error) {
	w.Sim.Decided(v, e, d, err)
	switch {
	case d.Tail == 0 || w.Healed:
	case w.Chance(120):
		w.Note("recoverer stands still", uint64(v), uint64(e))
		w.Rare("a recoverer stands still")
		w.p.Pause(w.Between(sessionTTL, 2*sessionTTL))
	case w.Chance(200):
		w.killOnClose[epochOf{v, e}] = w.p
	}
}

// newClient creates a client in a process.
func (s *Sim) newClient(p *des.Process, o simclient.Options) *simclient.Client {
	o.Builder, o.Coders, o.Pool, o.MemoryCap = s.bench.builder, &s.bench.coders, &s.bench.pool, memoryCap
	o.Log, o.Wide = s.mismatchLog(), s.opts.wide()
	if s.files != nil {
		return simclient.New(world{s, p}, unwatched{s.Oracle}, o)
	}
	return simclient.New(world{s, p}, watcher{s, p}, o)
}

// addClient adds a client process that has not started.
func (s *Sim) addClient(at des.Node, o simclient.Options) *workload.Client {
	p := workload.NewClient(s.Oracle, len(s.clients), at, func(p *des.Process) *simclient.Client { return s.newClient(p, o) })
	s.clients = append(s.clients, p)
	return p
}

// minGarbage is the amount of garbage, in bytes, below which clients do not clean.
const minGarbage = 32 << 10

// features are what users do in a seed, besides reading and writing.
type features struct {
	branches       bool              // snapshots, clones, rollbacks
	full, quota    bool              // space is short, because the cell is nearly full or by a quota
	tiers, tenants bool              // volumes move between tiers; clients are confined to a tenant
	geometries     bool              // volumes change their geometry
	cleanEvery     time.Duration     // how often writers check for garbage; 0 means never
	rows           layout.BlockCount // the rows that the cleaner moves in one batch
}

// How many seeds in 1000 have each feature.
const (
	branching  = 450
	cleaningW  = 300
	nearlyFull = 340
	underQuota = 150 // of the seeds that are not nearly full
	rolling    = 400 // seeds that keep their oldest snapshot, and remove the others in turn
)

func (s *Sim) drawFeatures() (h features) {
	h.branches = s.Chance(branching)
	s.Rolling = s.Chance(rolling)
	h.full = s.Chance(nearlyFull)
	h.quota = !h.full && s.Chance(underQuota)
	// These three depend on the seed's number. A random draw would shift all later draws, and so change the
	// histories of the seeds that lack these features.
	h.tiers, h.tenants = !h.full && s.opts.Seed%7 == 0, s.opts.Seed%9 == 0
	h.tiers, h.tenants = h.tiers && s.files == nil, h.tenants && s.files == nil
	h.geometries = !h.full && !h.quota && s.files == nil && s.opts.Seed%5 == 0
	if h.full || h.quota || s.files != nil || s.Chance(cleaningW) || h.geometries {
		h.cleanEvery = s.Between(100*time.Millisecond, 2*time.Second)
	}
	return h
}

// cleaning returns the cleaning policy of the seed's clients. Volumes are small, so it tolerates little garbage.
func (h features) cleaning() simclient.Cleaning {
	return simclient.Cleaning{Interval: h.cleanEvery, BatchRows: h.rows, Busy: simclient.Goal{Start: 400, Stop: 300, Least: minGarbage},
		Idle: simclient.Goal{Start: 100, Stop: 50, Least: minGarbage}}
}

// thorough returns the policy with which a checker cleans on demand, down to 5% garbage.
func (h features) thorough() simclient.Cleaning {
	c := h.cleaning()
	c.Interval, c.Idle = 0, simclient.Goal{Start: 50, Stop: 50, Least: minGarbage}
	return c
}

// lazy returns the policy of a checker that cleans nothing until space is short.
func (h features) lazy() simclient.Cleaning {
	c := h.cleaning()
	c.Interval, c.Busy.Start, c.Idle.Start = time.Hour, 1e6, 1e6
	return c
}
