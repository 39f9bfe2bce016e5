package sim

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"strake/client/simclient"
	linear "strake/e2e/history"
	"strake/e2e/sim/des"
	"strake/e2e/sim/disk"
	"strake/e2e/sim/filework"
	"strake/e2e/sim/oracle"
	"strake/e2e/sim/workload"
	"strake/internal/erasure"
	"strake/internal/layout"
	"strake/internal/task/fiber"
	"strake/meta/state"
	"strake/proto/stripe/build"
)

// Options are a run's parameters.
type Options struct {
	Seed  uint64
	Ops   int       // minimum number of client operations; 0 means 300
	Trace io.Writer // gets every event; nil means none
	Files bool      // the clients use a file system instead of volumes
}

// firstWideSeed is the first of the seeds in which writers make wide writes. Their cells have enough
// servers for wide writes at 4+2.
const (
	firstWideSeed = 1_000_000_000
	wideServers   = 12
)

func (o Options) wide() bool { return o.Seed >= firstWideSeed && !o.racks() }

// Result is the outcome of a run.
type Result struct {
	Err    error
	Hash   uint64 // the hash of the event log
	Events int
	Ops    int
	Faults int
	Took   time.Duration // virtual
	Rare   map[string]int
	Tail   []string // the last events, if the run failed
}

// Bench holds the state that seeds share, which is expensive to create and the same for all. Only one run at
// a time may use it.
type Bench struct {
	diskFactory disk.Factory
	coders      erasure.Set
	builder     *build.Builder
	pool        fiber.Pool
}

// Close releases the bench's resources.
func (b *Bench) Close() { b.pool.Close() }

// NewBench returns an empty bench.
func NewBench() *Bench {
	b := &Bench{}
	b.builder = build.New(&b.coders)
	return b
}

const (
	memoryCap = 16 << 20
	timeLimit = 15 * time.Minute // virtual
	// Sizes of volumes in blocks.
	smallVolume, largeVolume = 128, 512
	// pebbleSeeds is how many seeds of 1000 have Pebble in their stores.
	pebbleSeeds = 40
	// linearSeeds is how many seeds of 1000 have clients that take turns on single blocks.
	linearSeeds = 60
	// smallDevices is how many in 1000 seeds with short segments have devices so small that a few segments
	// unbalance them, so that a rebalance has something to move.
	smallDevices = 500
)

// Sim is one run.
type Sim struct {
	*oracle.Oracle
	bench        *Bench
	opts         Options
	stores       disk.Kind
	net          *des.Network
	meta         *metaService
	chunks       []*chunkServer
	servers      map[layout.ServerID]*chunkServer
	clients      []*workload.Client
	reader       *faultReader // nil outside the time of faults
	seen         int          // log index up to which the checkers have run
	parity       int          // the smallest m of the volumes
	features     features
	room, filler uint64                     // the volumes' space, if it is limited; the bytes per device that others use
	unflattened  bool                       // the full cell has no room to flatten a clone by copying what it inherits
	scale        uint64                     // devices report their size divided by this
	incomplete   map[shardCopy]bool         // shards whose rebuild has reported blocks that it could not decode
	crashedIn    map[layout.ShardKey]string // which process crashed during a rebuild that has not finished yet
	faulted      int
	moved        bool                     // a shard was rebuilt elsewhere
	files        *filework.Model          // nil without Options.Files
	newestHost   *chunkServer             // the server that most recently started a name server
	killOnClose  map[epochOf]*des.Process // recoverers that die when their epoch is closed
}

// Run runs one seed.
func (b *Bench) Run(o Options) Result { return b.newSim(o).play() }

func (b *Bench) newSim(o Options) *Sim {
	if o.Ops == 0 {
		o.Ops = 300
	}
	s := &Sim{Oracle: oracle.New(des.NewLoop(o.Seed)), bench: b, opts: o, servers: map[layout.ServerID]*chunkServer{},
		incomplete: map[shardCopy]bool{}, killOnClose: map[epochOf]*des.Process{},
		crashedIn: map[layout.ShardKey]string{}}
	s.Log.Trace = o.Trace
	return s
}

// play runs the simulation to completion.
func (s *Sim) play() (r Result) {
	defer func() {
		if p := recover(); p != nil {
			r.Err = fmt.Errorf("panic: %v", p)
			if s.Log.Trace != nil {
				panic(p)
			}
		}
		r.Hash, r.Events, r.Ops, r.Faults, r.Took, r.Rare = s.Log.Hash, s.Log.Count, s.Ops, s.faulted, s.Now, s.Counts
		if r.Err != nil {
			r.Tail = s.Log.Tail()
		}
		s.close()
	}()
	if s.opts.Files {
		s.playFiles()
		return Result{Err: s.Err}
	}
	s.build()
	s.work()
	s.converge()
	s.CheckLinear()
	return Result{Err: s.Err}
}

// close frees what the run holds.
func (s *Sim) close() {
	s.stopReader()
	for _, c := range s.clients {
		c.Kill()
	}
	for _, c := range s.chunks {
		if c.rt != nil {
			c.rt.Kill()
		}
		if c.store != nil {
			_ = c.store.Close()
		}
		for _, j := range c.janitors {
			j.Kill()
		}
	}
	if s.meta != nil {
		s.meta.stepDown()
	}
}

// build creates the cell: metadata servers, chunk servers, volumes, clients.
func (s *Sim) build() {
	s.stores = disk.Kind{Mode: disk.Mode(s.Rand.IntN(int(disk.Modes))), Pebble: s.Chance(pebbleSeeds)}
	s.stores.Hashes, s.SelfSummed = DataOf(s.opts.Seed) != Unhashed, DataOf(s.opts.Seed) == SelfSummed
	s.Blocks = smallVolume
	if s.Chance(100) {
		s.Blocks = largeVolume
	}
	if s.Chance(linearSeeds) {
		s.Linear = &linear.Log{}
	}
	s.features = s.drawFeatures()
	s.net = des.NewNetwork(s.Loop)
	s.net.Lost = func(k des.Kind, reply bool) {
		if k == des.KindMeta && reply {
			s.Rare("a lost metadata reply")
		}
	}
	servers := 7 + s.Rand.IntN(3)
	if s.opts.wide() {
		servers = wideServers + servers%2
	}
	if s.features.tiers {
		servers = 2 * tierServers
	}
	for i := range servers {
		disk, err := s.bench.diskFactory.New(i+1, s.stores)
		if err != nil {
			s.Fail("format device: %v", err)
			return
		}
		c := &chunkServer{Process: des.Process{Loop: s.Loop, Node: des.Node(metaServers + i)}, s: s, number: i, disk: disk,
			delayedReads: map[layout.ShardKey]*simclient.Read{}}
		s.chunks = append(s.chunks, c)
	}
	s.drawRacks()
	s.setUp()
	clients := workload.Rival + 1
	if s.features.branches {
		clients = workload.Administrator + 1
	}
	if s.files != nil {
		clients = fileNodes
	}
	for i := range clients {
		s.addClient(des.Node(metaServers+len(s.chunks)+i), simclient.Options{Owner: "client", Clean: s.features.cleaning(), WaitForServers: s.files != nil})
	}
}

// setUp forms the cell and creates the volumes, without faults.
func (s *Sim) setUp() {
	lengths := [...]layout.ShardOffset{64 << 10, 128 << 10, 512 << 10, 2 << 20}
	length := lengths[s.Rand.IntN(len(lengths))]
	s.scale = 1
	if length <= 128<<10 && !s.features.full && s.Chance(smallDevices) {
		s.scale = 16
	}
	s.features.rows = layout.Blocks(min(int64(length), layout.MaxUnit))
	s.meta = newMetaService(s, length)
	s.meta.elect(s.Rand.IntN(metaServers))
	s.limitSpace()
	for _, c := range s.chunks {
		c.start()
	}
	s.Run(s.Now+time.Minute, func() bool { return len(s.servers) == len(s.chunks) })
	geometries := [...]layout.Geometry{{K: 2, M: 1}, {K: 2, M: 2}, {K: 4, M: 2}, {K: 3, M: 1}}
	draw := func() layout.Geometry {
		g := geometries[s.Rand.IntN(len(geometries))]
		s.parity = min(s.parity, int(g.M))
		return g
	}
	s.parity = layout.MaxParity
	if s.files != nil {
		s.createFileSystem(draw())
	} else {
		s.createVolumes(draw)
	}
	damaged := s.Rand.Perm(len(s.chunks))[:s.parity]
	for _, i := range damaged {
		s.chunks[i].damaged = true
	}
}

func (s *Sim) createVolumes(geometry func() layout.Geometry) {
	for i := range 2 {
		s.meta.submit(state.CreateVolume{ID: state.CommandID(i + 1), Name: workload.Names[i], SizeBytes: uint64(s.Blocks) * layout.BlockSize, Geometry: geometry()}, func(r state.Result) {
			if r.Err != nil {
				s.Fail("create volume: %v", r.Err)
			}
			s.AddVolume(r.Volume, workload.Names[i])
		})
	}
	s.Run(s.Now+time.Minute, func() bool { return len(s.Volumes) == 2 })
}

// work runs the clients' operations under faults.
func (s *Sim) work() {
	for _, c := range s.clients {
		c.Start()
	}
	s.startReader(workload.Names[:]...)
	s.faults()
	if s.opts.racks() {
		s.rackOutages()
	}
	if s.features.tiers {
		s.moveVolumes()
	}
	if s.features.geometries {
		s.changeGeometries()
	}
	s.Run(timeLimit, func() bool { return s.Ops >= s.opts.Ops && s.faulted >= minFaults })
	if s.Err == nil && s.Ops < s.opts.Ops {
		s.Fail("only %d operations in %v", s.Ops, timeLimit)
	}
}

// CountersText formats counters, one per line.
func CountersText(rare map[string]int) string {
	var b strings.Builder
	for _, what := range slices.Sorted(maps.Keys(rare)) {
		fmt.Fprintf(&b, "%8d  %s\n", rare[what], what)
	}
	return b.String()
}
