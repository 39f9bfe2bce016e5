package scaleout

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"strake/client"
	"strake/e2e/hardware"
	"strake/e2e/inprocess"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/network/memnet"
	"strake/internal/skiptest"
	"strake/internal/vfs"
	"strake/internal/vfs/memfs"
)

// A rebuild reaches its rate only with many lost shards for each drive. To keep that affordable, shards
// are shrunk to 4 MiB, and the hardware is slowed by the same factor. Rates are scaled back. The leader's
// pause between two plans is not slowed, so it costs less than it would.
const shrink = shardLength / (4 * mib)

// rebuildCase is a cell that loses one server. Its geometry is 2+2, so no rebuild is urgent.
type rebuildCase struct {
	servers, drives int // that remain, and of each
	shards          int // that are lost
}

type rebuildResult struct {
	rate hardware.Rate // of the shards that were written
	// readDelay is the mean time of a small read during the rebuild, as a multiple of that before it.
	readDelay float64
}

func TestARebuildGetsFasterWithTheDrivesOfEachServer(t *testing.T) {
	skiptest.Long(t, "it writes and rebuilds over a gigabyte")
	one := rebuildCase{servers: 4, drives: 1, shards: 32}.run(t)
	many := rebuildCase{servers: 4, drives: 8, shards: 128}.run(t)
	t.Logf("one drive: %+v; eight: %+v", one, many)
	if many.rate < 4*one.rate || many.readDelay > 1.1*one.readDelay {
		t.Error("want four times the rate with eight drives, and reads that are no slower")
	}
}

// TestRebuildReport is a part of `make bench-scale`.
func TestRebuildReport(t *testing.T) {
	if !*report {
		skiptest.RunBy(t, "bench-scale")
	}
	fmt.Printf("\nSimulated: the rebuild of a server at 2+2, with NVMe drives and 400 Gbit/s\n")
	fmt.Printf("%7s %11s %10s %12s %7s %28s\n", "servers", "drives each", "MB/s", "limit, MB/s", "share", "small reads, times as long")
	for _, c := range []rebuildCase{{4, 1, 32}, {8, 1, 64}, {4, 4, 96}, {4, 8, 192}} {
		got := c.run(t)
		fmt.Printf("%7d %11d %10.0f %12.0f %7.2f %28.1f\n", c.servers, c.drives, got.rate/1e6, c.limit()/1e6, got.rate/c.limit(), got.readDelay)
	}
}

// limit returns the rate that the drives allow. Each byte is read from two sources, written, and read back.
func (c rebuildCase) limit() hardware.Rate {
	drive := datacenter(c.servers).drive
	return hardware.Rate(c.servers*c.drives) / (3/drive.Read + 1/drive.Write)
}

func (c rebuildCase) run(t *testing.T) (got rebuildResult) {
	synctest.Test(t, func(t *testing.T) {
		cell, drives := c.start(t)
		b := bench{t: t, node: cell.Dial}
		v := b.fillForRebuild(int64(c.shards*(c.servers+1)/4) * 2 * shardLength / shrink)
		model := datacenter(c.servers).drive
		model.Read, model.Write = model.Read/shrink, model.Write/shrink
		model.Latency *= shrink
		for _, d := range drives {
			d.SetModel(model)
		}
		got = b.rebuild(b.fullestServer(), v)
		got.rate *= shrink
	})
	return got
}

// start starts a cell whose drives take no time yet.
func (c rebuildCase) start(t *testing.T) (cell *inprocess.Cell, drives []*hardware.Drive) {
	wires := memnet.New()
	sw := hardware.NewSwitch(wires, datacenter(c.servers).connection/shrink)
	t.Cleanup(func() { time.Sleep(time.Minute) }) // See rig.Start.
	cell = inprocess.Start(t, inprocess.Options{Network: wires, Direct: true, Chunkds: c.servers + 1, ShardLength: shardLength / shrink,
		NoObjective: true, // The slowed drives could never meet it.
		Host:        sw.AddHost(0),
		ChunkdHost:  func(int) network.Network { return sw.AddHost(400 * hardware.Gbit / shrink) },
		Disks: func(int) (disks []vfs.FS) {
			for range c.drives {
				d := hardware.NewDrive(memfs.New(memfs.Options{}), hardware.DriveModel{})
				drives, disks = append(drives, d), append(disks, d)
			}
			return disks
		}})
	cell.WaitUp(cell.Dial(), c.servers+1)
	return cell, drives
}

// fullestServer returns the server with the most shards. In so small a cell the others can have a third fewer, and
// the pause before a rebuild would then decide its rate.
func (b *bench) fullestServer() layout.ServerID {
	info, err := b.node().Rebalance(b.t.Context(), 0)
	b.must(err)
	held := map[uint64]uint64{}
	for _, d := range info.Devices {
		held[d.Server] += d.HeldBytes
	}
	return layout.ServerID(slices.MaxFunc(slices.Sorted(maps.Keys(held)), func(a, b uint64) int { return cmp.Compare(held[a], held[b]) }))
}

// fillForRebuild writes a volume, and opens it for reading.
func (b *bench) fillForRebuild(size int64) *client.Volume {
	node, ctx := b.node(), b.t.Context()
	_, err := node.CreateVolume(ctx, "v", client.VolumeOptions{Size: size, K: 2, M: 2})
	b.must(err)
	v, err := node.Open(ctx, "v", client.OpenOptions{Write: true})
	b.must(err)
	b.must(access{request: 2 * mib, depth: 2}.each(0, size, func(p []byte, at int64) error {
		p[0] = 1
		_, err := v.WriteAt(p, at)
		return err
	}))
	b.must(v.Close())
	time.Sleep(time.Second) // The leader finalizes the last segments.
	return b.open("v")
}

// rebuild removes a server, and reads random blocks of a volume until its shards are rebuilt.
func (b *bench) rebuild(server layout.ServerID, v *client.Volume) rebuildResult {
	node, ctx := b.node(), b.t.Context()
	idleUntil := time.Now().Add(time.Second)
	idle := b.meanReadTime(v, func() bool { return time.Now().After(idleUntil) })
	_, err := node.ChangeServer(ctx, uint64(server), client.RemoveDevices)
	b.must(err)
	began := time.Now()
	var progress client.RebuildInfo
	busy := b.meanReadTime(v, func() bool {
		progress, err = node.Rebuild(ctx)
		b.must(err)
		if progress.Failed > 0 || time.Since(began) > time.Minute {
			b.t.Fatalf("the rebuild is in trouble: %+v", progress)
		}
		return progress.RebuiltShards > 0 && progress.LostShards+progress.Running == 0
	})
	return rebuildResult{hardware.Rate(float64(progress.RebuiltBytes) / time.Since(began).Seconds()), busy.Seconds() / idle.Seconds()}
}

// meanReadTime reads random blocks, several at a time, until done returns true.
func (b *bench) meanReadTime(v *client.Volume, done func() bool) time.Duration {
	const readers = 8
	var total, reads atomic.Int64
	for !done() {
		b.must(access{request: layout.BlockSize, depth: readers}.each(0, readers*layout.BlockSize, func(p []byte, _ int64) error {
			began := time.Now()
			_, err := v.ReadAt(p, rand.N(v.Size()/layout.BlockSize)*layout.BlockSize)
			total.Add(int64(time.Since(began)))
			reads.Add(1)
			return err
		}))
	}
	return time.Duration(total.Load() / reads.Load())
}
