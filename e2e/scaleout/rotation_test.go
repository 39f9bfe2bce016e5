package scaleout

import (
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"strake/client"
	"strake/client/filesys"
	"strake/e2e/hardware"
	"strake/e2e/inprocess"
	"strake/internal/network"
	"strake/internal/network/memnet"
	"strake/internal/skiptest"
	"strake/internal/vfs"
	"strake/internal/vfs/memfs"
)

const (
	// A writer stays narrow in a cell of fewer than 2(k+m) devices, as all writers of release 0.4.0 do.
	narrowCell, wideCell = 11, 16
	// rotationCellBytes is large enough for the full width at rotationFill percent.
	rotationCellBytes = 32 * gib
	rotationFill      = 70
	keptCheckpoints   = 3
)

// rotation is a node that saves checkpoints into a file system, and removes all but the latest. Shards and
// rates are shrunk, so each byte stands for shrink bytes. Other data fills the rest of the cell.
type rotation struct {
	mib, saves int64
	pause      time.Duration
}

type rotationResult struct {
	cost    float64       // bytes written to the devices, for each byte that was saved
	rate    hardware.Rate // while saving, scaled back
	fullest float64       // percent of the cell
}

// A pause of 7 s is longer than the collector's interval, and too short for the writer to narrow.
func TestAWideWritersCheckpointsAreNotMovedBetweenSaves(t *testing.T) {
	skiptest.Long(t, "it writes over a gigabyte")
	const most = 1.3 * (dataShards + parityShards) / dataShards
	if got := (rotation{70, 16, 7 * time.Second}).run(t, wideCell); got.cost > most {
		t.Errorf("the devices wrote %.2f bytes for each byte, want at most %.2f", got.cost, most)
	}
}

// TestRotationReport is a part of `make bench-scale`.
func TestRotationReport(t *testing.T) {
	if !*report {
		skiptest.RunBy(t, "bench-scale")
	}
	fmt.Printf("\nSimulated: rotating checkpoints in a cell that is %d%% full; device writes for each byte\n", rotationFill)
	fmt.Printf("%15s %6s %7s %6s %6s %11s %11s\n", "checkpoint, MiB", "pause", "narrow", "wide", "ratio", "wide, MB/s", "fullest, %")
	for _, r := range []rotation{{70, 8, time.Minute}, {70, 16, 7 * time.Second}} {
		t.Run(fmt.Sprint(r.mib, "-", r.pause), func(t *testing.T) {
			narrow, wide := r.run(t, narrowCell), r.run(t, wideCell)
			fmt.Printf("%15d %6v %7.2f %6.2f %6.2f %11.0f %11.0f\n", r.mib*shrink, r.pause, narrow.cost, wide.cost, wide.cost/narrow.cost, wide.rate/1e6, wide.fullest)
		})
	}
}

// TestPaceReport is a part of `make bench-scale`. The node writes more than the cell has free, so it keeps
// its rate only if space is freed as fast as it is taken.
func TestPaceReport(t *testing.T) {
	if !*report {
		skiptest.RunBy(t, "bench-scale")
	}
	got := rotation{mib: 300, saves: 22}.run(t, wideCell)
	fmt.Printf("\nSimulated: checkpoints without a pause are saved at %.0f MB/s, with %.2f device writes for each byte; the cell gets %.0f%% full\n", got.rate/1e6, got.cost, got.fullest)
}

func (r rotation) run(t *testing.T, servers int) (got rotationResult) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := startFilledCell(t, servers, keptCheckpoints*r.mib*mib, shardLength/shrink, shrink), t.Context()
		node := c.node()
		_, err := node.CreateFileSystem(ctx, "fs", client.FileSystemOptions{Size: rotationCellBytes, K: dataShards, M: parityShards, Overcommit: true})
		c.must(err)
		fs, err := filesys.Open(ctx, node, "fs", filesys.Options{})
		c.must(err)
		var saving time.Duration
		for step := range keptCheckpoints + r.saves {
			if step == keptCheckpoints {
				c.written.Store(0)
				saving = 0
			}
			began := time.Now()
			c.save(fs, fmt.Sprint(step), r.mib*mib)
			saving += time.Since(began)
			got.fullest = max(got.fullest, c.percentFull())
			if step >= keptCheckpoints {
				c.must(fs.Remove(ctx, fmt.Sprint(step-keptCheckpoints)))
			}
			time.Sleep(r.pause)
		}
		saved := float64(r.saves * r.mib * mib)
		got.cost, got.rate = float64(c.written.Load())/saved, hardware.Rate(shrink*saved/saving.Seconds())
		c.must(fs.Close(ctx))
	})
	return got
}

func (b *bench) save(fs *filesys.FS, name string, size int64) {
	ctx := b.t.Context()
	f, err := fs.OpenFile(ctx, name, os.O_CREATE|os.O_WRONLY, 0o644)
	b.must(err)
	b.must(plain.each(0, size, func(p []byte, at int64) error {
		p[0] = 1
		_, err := f.WriteAt(ctx, p, at)
		return err
	}))
	b.must(f.Close(ctx))
}

// filledCell is a shrunk cell in which other programs' files stand for data that does not change.
type filledCell struct {
	bench
	disks   []*memfs.FS
	written atomic.Int64
}

// startFilledCell starts a cell that some more data will make rotationFill percent full. Its links
// have the write rate and the latency of the drives, slowed by a factor.
func startFilledCell(t *testing.T, servers int, data, shardBytes int64, slowdown hardware.Rate) *filledCell {
	c := &filledCell{}
	free := rotationCellBytes*(100-rotationFill)/100 + data*(dataShards+parityShards)/dataShards
	for range servers {
		disk := memfs.New(memfs.Options{Capacity: rotationCellBytes / int64(servers)})
		disk.Occupy(free / int64(servers))
		c.disks = append(c.disks, disk)
	}
	m, wires := datacenter(servers), memnet.New()
	wires.Latency = time.Duration(slowdown) * 150 * time.Microsecond
	sw := hardware.NewSwitch(wires, m.connection/slowdown)
	t.Cleanup(func() { time.Sleep(time.Minute) }) // See rig.Start.
	cell := inprocess.Start(t, inprocess.Options{Network: wires, Direct: true, Chunkds: servers, ShardLength: shardBytes, NoObjective: true,
		Host:       sw.AddHost(m.nodeLink / slowdown),
		ChunkdHost: func(int) network.Network { return sw.AddHost(m.drive.Write / slowdown) },
		Disk:       func(server int) (vfs.FS, error) { return countedDisk{c.disks[server], &c.written}, nil }})
	c.bench = bench{t: t, node: cell.Dial}
	cell.WaitUp(c.node(), servers)
	return c
}

func (c *filledCell) percentFull() float64 {
	var free float64
	for _, disk := range c.disks {
		u, err := disk.Usage()
		c.must(err)
		free += float64(u.Free)
	}
	return 100 * (1 - free/rotationCellBytes)
}
