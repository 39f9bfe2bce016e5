package scrub

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"strake/chunkd/rebuild"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/pb"
)

// Meta calls the metadata leader. *rpc.Meta implements it.
type Meta interface {
	Do(ctx context.Context, call func(context.Context, pb.MetaClient) error) error
}

// Defaults of Config.
const (
	DefaultRate  = 64 << 20
	DefaultCycle = 7 * 24 * time.Hour
	defaultSweep = time.Hour
)

// Config configures a Scrubber. Zero values select the defaults.
type Config struct {
	Server    layout.ServerID
	Devices   []rebuild.Device
	Meta      Meta
	Rebuilder *rebuild.Rebuilder                               // claims shards, and reads remote ones for a deep scrub
	Gone      func(ref frame.ShardRef, device layout.DeviceID) // is called for each removed orphan; may be nil
	// BlockHashes reports whether a scrub adds hashes to the shards that lack them. It may be nil.
	BlockHashes func() bool
	// Unhashed is called when the number of a device's shards without block hashes changes. It may be nil.
	Unhashed func(device layout.DeviceID, shards int)

	Rate       int64         // bytes per second per device for requested scrubs, unless the cycle needs more
	Cycle      time.Duration // period in which each device is read once; a negative value means only on request
	SweepEvery time.Duration // how often to look for orphans
	Logger     *slog.Logger
}

// Scrubber scrubs and sweeps a chunk server's devices. Safe for concurrent use.
type Scrubber struct {
	cfg    Config
	log    *slog.Logger
	scrubs []*deviceScrub

	inventories sync.Map // the *pb.Inventory of each layout.DeviceID whose inventory is done

	restored atomic.Uint64 // number of the cell's last restore
	askAgain atomic.Bool   // the last sweep found orphans that a rebuild may need
	sweepNow chan struct{} // requests a sweep

	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	done   sync.WaitGroup
}

// New starts a Scrubber. The caller must close it.
func New(cfg Config) *Scrubber {
	cfg.Rate, cfg.Cycle, cfg.SweepEvery = cmp.Or(cfg.Rate, DefaultRate), cmp.Or(cfg.Cycle, DefaultCycle), cmp.Or(cfg.SweepEvery, defaultSweep)
	sc := &Scrubber{cfg: cfg, log: cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler)), sweepNow: make(chan struct{}, 1)}
	sc.ctx, sc.cancel = context.WithCancel(context.Background())
	for _, d := range cfg.Devices {
		s := newScrub(sc, d)
		sc.scrubs = append(sc.scrubs, s)
		sc.done.Go(s.run)
		sc.done.Go(func() { sc.takeInventory(&d) })
	}
	sc.done.Go(sc.sweeps)
	return sc
}

// Close cancels all work and waits for it.
func (sc *Scrubber) Close() {
	sc.cancel()
	sc.done.Wait()
}

// Scrub implements pb.ChunkServer.
func (sc *Scrubber) Scrub(ctx context.Context, req *pb.ScrubRequest) (*pb.ScrubReply, error) {
	if caller := identity.FromContext(ctx); caller.ReadOnly && (req.Start || req.Stop) {
		return nil, identity.ErrReadOnly(caller)
	}
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	reply := &pb.ScrubReply{}
	for _, s := range sc.scrubs {
		select {
		case <-s.loaded:
		case <-ctx.Done():
		}
		if req.Stop {
			s.stop()
		} else if req.Start {
			s.start(req.Deep)
		}
		reply.Devices = append(reply.Devices, s.status())
	}
	return reply, nil
}
