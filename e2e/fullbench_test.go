package e2e

import (
	"encoding/json"
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"strake/ctl/bench/localcell"
	"strake/e2e/testcell"
)

var (
	fullTime    = flag.Duration("full.time", 10*time.Minute, "how long BenchmarkNearlyFull overwrites at each size")
	fullDevice  = flag.Int64("full.device", 4096, "MiB of each of its six devices")
	fullPercent = flag.Int64("full.percent", 80, "the part of them that live data and its parity take")
	fullShard   = flag.String("full.shard", "", "the cell's shard length, if not the default")
)

// fioWrites is what fio reports of one job's writes.
type fioWrites struct {
	IOPS    float64
	Latency struct {
		Max        float64
		Percentile map[string]float64
	} `json:"clat_ns"`
}

func (w fioWrites) p99() float64 { return w.Latency.Percentile["99.000000"] }

// ext4File makes an attached volume with ext4, and fills one file on it.
func ext4File(b *testing.B, c *localcell.Cluster, bytes int64) string {
	at := attached(b, c, fmt.Sprint(bytes+bytes/16+16<<20))
	tool(b, "mkfs.ext4", "-q", "-m0", "-b4096", "-N1024", "-Elazy_journal_init=1", at.Device)
	path := filepath.Join(mounted(b, at.Device), "data")
	tool(b, "fio", "--name=fill", "--rw=write", "--bs=1M", "--direct=1", "--ioengine=libaio", "--iodepth=8", "--end_fsync=1",
		"--filename="+path, fmt.Sprint("--size=", bytes))
	return path
}

// overwriteInCell starts a cell and overwrites a file at random, at depth 16, in pieces of each
// size. A neighbour writes 4 KiB to another volume 50 times a second. Any error ends the benchmark.
func overwriteInCell(b *testing.B, deviceBytes, fileBytes int64, each time.Duration, sizes []string) (main, neighbour []fioWrites) {
	o := localcell.Options{Binary: binary(b), ChunkdArgs: []string{"--capacity", fmt.Sprint(deviceBytes)}}
	if *fullShard != "" {
		o.MetaArgs = []string{"--shard-length", *fullShard}
	}
	c := testcell.New(b, o)
	small, large := ext4File(b, c, 8<<20), ext4File(b, c, fileBytes)
	for _, size := range sizes {
		out := tool(b, "fio", "--output-format=json", "--rw=randwrite", "--direct=1", "--ioengine=libaio", "--norandommap", "--time_based",
			fmt.Sprint("--runtime=", int(each.Seconds())), "--name=main", "--filename="+large, "--bs="+size, "--iodepth=16",
			"--name=neighbour", "--filename="+small, "--bs=4k", "--rate_iops=50")
		var r struct{ Jobs [2]struct{ Write fioWrites } }
		if err := json.Unmarshal([]byte(out[strings.Index(out, "{"):]), &r); err != nil {
			b.Fatal(err)
		}
		main, neighbour = append(main, r.Jobs[0].Write), append(neighbour, r.Jobs[1].Write)
		b.ReportMetric(r.Jobs[0].Write.IOPS, size+"-writes/s")
		b.ReportMetric(r.Jobs[0].Write.Latency.Max/1e9, size+"-slowest-s")
		b.ReportMetric(r.Jobs[1].Write.p99()/1e6, size+"-neighbour-p99-ms")
	}
	return main, neighbour
}

// BenchmarkNearlyFull compares overwrites through ext4 in a nearly full 4+2 cell with those in one
// that has plenty of room. Run it with -benchtime 1x -timeout 0.
func BenchmarkNearlyFull(b *testing.B) {
	needLoopDriver(b)
	needTools(b, "fio", "mkfs.ext4", "mount")
	sizes, live := []string{"128k", "4k"}, (4**fullDevice**fullPercent/100)<<20
	var empty, emptyNeighbour []fioWrites
	b.Run("empty", func(b *testing.B) {
		empty, emptyNeighbour = overwriteInCell(b, 10<<30, min(live, 4<<30), min(*fullTime, 20*time.Second), sizes)
	})
	b.Run("full", func(b *testing.B) {
		full, neighbour := overwriteInCell(b, *fullDevice<<20, live, *fullTime, sizes)
		for i := range empty {
			b.ReportMetric(full[i].IOPS/empty[i].IOPS, sizes[i]+"-of-empty")
			b.ReportMetric(neighbour[i].p99()/emptyNeighbour[i].p99(), sizes[i]+"-neighbour-p99-of-empty")
		}
	})
}
