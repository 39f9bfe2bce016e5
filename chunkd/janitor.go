package chunkd

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"time"

	"strake/chunkd/rebuild"
	"strake/chunkd/scrub"
	"strake/internal/cpuyield"
	"strake/internal/layout"
	"strake/internal/network/rdma"
	"strake/proto/frame"
	"strake/proto/pb"
)

// JanitorConfig configures a Janitor. Zero values select the defaults.
type JanitorConfig struct {
	Cell    layout.CellID
	Server  layout.ServerID
	Devices []rebuild.Device
	Meta    scrub.Meta
	Dial    func(ctx context.Context, addr string) (net.Conn, error) // connects to other servers' data addresses
	RDMA    *rdma.Host                                               // used for those connections; may be nil
	// Made and Gone are called for each shard that is added to a device or removed from it.
	Made, Gone func(ref frame.ShardRef, device layout.DeviceID)

	RebuildRate int64             // limit on rebuild writes, in bytes per second; 0 means none
	ScrubRate   int64             // bytes per second per device for requested scrubs, unless the cycle needs more
	ScrubCycle  time.Duration     // period in which each device is read once; a negative value means only on request
	SweepEvery  time.Duration     // how often to look for orphan shards; 0 means every hour
	Yield       *cpuyield.Yielder // shared with the server; may be nil
	Logger      *slog.Logger
	BlockHashes func() bool // reports whether scrubs add block hashes to older shards; may be nil
	// Unhashed is called when the number of a device's shards without block hashes changes. It may be nil.
	Unhashed func(device layout.DeviceID, shards int)
}

// Defaults of JanitorConfig.
const (
	DefaultScrubRate  = scrub.DefaultRate  // bytes per second per device
	DefaultScrubCycle = scrub.DefaultCycle // period in which each device is read once
)

// Janitor runs a chunk server's rebuilds, scrubs and sweeps. Safe for concurrent use.
type Janitor struct {
	rebuilder *rebuild.Rebuilder
	scrubber  *scrub.Scrubber
}

// NewJanitor starts a Janitor. The caller must close it.
func NewJanitor(cfg JanitorConfig) *Janitor {
	r := rebuild.New(rebuild.Config{Cell: cfg.Cell, Devices: cfg.Devices, Dial: cfg.Dial, RDMA: cfg.RDMA, Made: cfg.Made, Rate: cfg.RebuildRate, Yield: cfg.Yield})
	return &Janitor{r, scrub.New(scrub.Config{Server: cfg.Server, Devices: cfg.Devices, Meta: cfg.Meta, Rebuilder: r, Gone: cfg.Gone,
		Rate: cfg.ScrubRate, Cycle: cfg.ScrubCycle, SweepEvery: cfg.SweepEvery, Logger: cfg.Logger, BlockHashes: cfg.BlockHashes, Unhashed: cfg.Unhashed})}
}

// RebuildShards implements pb.ChunkServer.
func (j *Janitor) RebuildShards(ctx context.Context, req *pb.RebuildShardsRequest) (*pb.RebuildShardsReply, error) {
	return j.rebuilder.RebuildShards(ctx, req)
}

// Scrub implements pb.ChunkServer.
func (j *Janitor) Scrub(ctx context.Context, req *pb.ScrubRequest) (*pb.ScrubReply, error) {
	return j.scrubber.Scrub(ctx, req)
}

// Inventory returns the state of the search for missing shards that follows a device's start.
func (j *Janitor) Inventory(device layout.DeviceID) *pb.Inventory {
	return j.scrubber.Inventory(device)
}

// SweepSoon starts a sweep of all devices.
func (j *Janitor) SweepSoon() { j.scrubber.SweepSoon() }

// Restored records the number of the cell's last restore, or 0 if there was none. A new number starts a sweep.
func (j *Janitor) Restored(number uint64) { j.scrubber.Restored(number) }

// Close cancels all work and waits for it.
func (j *Janitor) Close() {
	var both sync.WaitGroup // close them concurrently: if one blocks on a hung disk, the other must still stop
	both.Go(j.scrubber.Close)
	j.rebuilder.Close()
	both.Wait()
}
