package e2e

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"strake/client"
	"strake/ctl/bench"
	"strake/ctl/bench/localcell"
	"strake/internal/layout"
	"strake/internal/skiptest"
)

var manyServers = flag.Int("many.servers", 0, "run a cell of this many chunk server processes")

const (
	manyVolumes     = 4
	manyVolumeBytes = 256 << 20
	manyPiece       = 8 << 20
)

// TestManyChunkServers is `make test-hundred`: it writes to a cell of many processes, kills two
// servers, and reads everything back before and after their rebuild.
func TestManyChunkServers(t *testing.T) {
	if *manyServers == 0 {
		skiptest.RunBy(t, "test-hundred")
	}
	binary(t) // not part of the time
	began := time.Now()
	c := start(t, localcell.Options{Chunkds: *manyServers, ChunkdArgs: []string{"--capacity", "256MiB"},
		MetaArgs: []string{"--shard-length", "4MiB", "--rebuild-after", "30s"}})
	t.Logf("%d chunk servers are healthy after %.0f s", *manyServers, time.Since(began).Seconds())
	meter := bench.HostMeter{PIDs: map[string][]int{bench.RoleMeta: {c.Metas[0].Pid()}}}
	for _, p := range c.Chunkds {
		meter.PIDs[bench.RoleChunkd] = append(meter.PIDs[bench.RoleChunkd], p.Pid())
	}
	logUsage(t, meter, "idle", func() { time.Sleep(10 * time.Second) }) // the length of the measurement

	cell := dial(t, c)
	logUsage(t, meter, "write", func() { eachManyVolume(t, cell, true) })
	logUsage(t, meter, "read", func() { eachManyVolume(t, cell, false) })
	servers, err := cell.Servers(t.Context())
	check(t, err)
	unused := slices.DeleteFunc(servers, func(s client.ServerInfo) bool { return s.Devices[0].UsedBytes+s.Devices[0].ReservedBytes > 0 })
	if t.Logf("%d servers hold no shard", len(unused)); len(unused) > *manyServers/2 {
		t.Fatal("most servers are unused")
	}

	victims := placedOn(t, c, "volume-0")[:4] // of one segment, which has only two parity shards
	logUsage(t, meter, "kill two servers, read, and rebuild", func() {
		for _, id := range victims[:2] {
			check(t, c.Chunkds[id-1].Kill())
		}
		waitMany(t, cell, "segments are degraded", func(s client.CellStatus) bool { return s.SegmentsDegraded > 0 })
		eachManyVolume(t, cell, false)
		waitMany(t, cell, "both servers are rebuilt", func(s client.CellStatus) bool { return s.ServersDown == 2 && s.SegmentsDegraded == 0 })
	})
	for _, id := range victims[2:] {
		check(t, c.Chunkds[id-1].Kill())
	}
	eachManyVolume(t, cell, false)
}

func waitMany(t *testing.T, cell *client.Cell, what string, ok func(client.CellStatus) bool) {
	t.Helper()
	eventually(t, what, 10*time.Minute, func() bool {
		time.Sleep(500 * time.Millisecond) // so that polling is not the leader's main work
		s, err := cell.Status(t.Context())
		return err == nil && ok(s)
	})
}

// eachManyVolume creates and fills the volumes, or verifies them.
func eachManyVolume(t *testing.T, cell *client.Cell, write bool) {
	t.Helper()
	want, got := make([]byte, manyPiece), make([]byte, manyPiece)
	for n := range byte(manyVolumes) {
		name, content := fmt.Sprintf("volume-%d", n), rand.NewChaCha8([32]byte{n})
		if write {
			_, err := cell.CreateVolume(t.Context(), name, client.VolumeOptions{Size: manyVolumeBytes, K: 8, M: 2})
			check(t, err)
		}
		vol, err := cell.Open(t.Context(), name, client.OpenOptions{Write: write})
		check(t, err)
		for off := int64(0); off < manyVolumeBytes; off += manyPiece {
			content.Read(want)
			if write {
				_, err = vol.WriteAt(want, off)
			} else if _, err = vol.ReadAt(got, off); err == nil && !bytes.Equal(got, want) {
				t.Fatalf("%s differs at %s", name, layout.SizeText(uint64(off)))
			}
			check(t, err)
		}
		check(t, vol.Close())
	}
}

// logUsage logs the CPU time that the servers use during f, and their peak memory.
func logUsage(t *testing.T, meter bench.HostMeter, what string, f func()) {
	t.Helper()
	before, err := meter.Read()
	check(t, err)
	f()
	after, err := meter.Read()
	check(t, err)
	used, wall := after.Used(before), after.At.Sub(before.At).Seconds()
	_, peak := meter.Peaks()
	t.Logf("%s: %.1f s; metadata server %.2f s of CPU and %.0f MiB; chunk servers %.2f s of CPU together, the largest %.0f MiB; others kept %.1f cores busy",
		what, wall, used[bench.RoleMeta], peak[bench.RoleMeta], used[bench.RoleChunkd], peak[bench.RoleChunkd], after.OthersBusy(before))
}
