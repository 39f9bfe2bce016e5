package scaleout

import (
	"flag"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"strake/e2e/hardware"
	"strake/internal/skiptest"
)

var (
	report    = flag.Bool("report", false, "run TestReport, which takes minutes and, with crowds, more than 20 GB of memory")
	streamMiB = flag.Int64("report.mib", 8192, "the size of a stream on fast hardware; on slow links it is a quarter")
	groups    = flag.String("report.cases", "stream,same,own,special,mount", "the groups of cases to run; same and own are the crowds")
)

// TestReport is the benchmark behind `make bench-scale`. Only a test can run on fake time. It fails
// for errors and wrong data, and never for a rate.
func TestReport(t *testing.T) {
	if !*report {
		skiptest.RunBy(t, "bench-scale")
	}
	if *streamMiB < 1024 || *streamMiB%32 != 0 {
		t.Fatalf("a stream of %d MiB: use a multiple of 32, from 1024 on", *streamMiB)
	}
	// One process holds the buffers of all nodes, and the garbage collector would let those double.
	defer debug.SetGCPercent(debug.SetGCPercent(25))
	size := *streamMiB * mib
	for _, servers := range []int{6, 24, 96} {
		t.Run(fmt.Sprint("datacenter-", servers), func(t *testing.T) {
			fmt.Printf("\nSimulated: %d servers with 100 Gbit/s and one NVMe drive each, and nodes with 400 Gbit/s\n", servers)
			synctest.Test(t, func(t *testing.T) { startRig(t, datacenter(servers)).report(size, 16, size/2) })
			if wanted("special") {
				synctest.Test(t, func(t *testing.T) { startRig(t, datacenter(servers)).reportSpecialCases(size) })
			}
		})
	}
	for _, servers := range []int{6, 18} {
		t.Run(fmt.Sprint("links-", servers), func(t *testing.T) {
			fmt.Printf("\nSimulated: %d servers with 100 Mbit/s each\n", servers)
			synctest.Test(t, func(t *testing.T) { startRig(t, slowLinks(servers, 100*hardware.Mbit)).report(size/4, 6, size/32) })
		})
	}
}

// wanted reports whether a group of cases should run.
func wanted(group string) bool { return slices.Contains(strings.Split(*groups, ","), group) }

// report measures and prints the cases that both the rig and real processes run. Each of the
// nodes has ownSize bytes to read in the last.
func (b *bench) report(size int64, nodes int, ownSize int64) {
	fmt.Printf("%-42s %10s %12s %7s %14s\n", "case", "MB/s", "limit, MB/s", "share", "sent per byte")
	if wanted("stream") {
		printRow("one writer, 4 MiB at depth 16", b.write("v", size), b.writeLimit())
		printRow("one reader, 4 MiB at depth 16", b.read(deep, size, "v"), b.limit(1, b.drive.Read))
		printRow("one reader, 1 MiB at depth 1", b.read(plain, size, "v"), b.limit(1, b.drive.Read))
	}
	if wanted("same") {
		b.write("model", size/2)
		names := slices.Repeat([]string{"model"}, nodes)
		printRow(fmt.Sprint(nodes, " nodes that read the same volume"), b.read(plain, size/2, names...), b.limit(nodes, b.drive.Read))
	}
	if wanted("own") {
		var names []string
		for i := range nodes {
			names = append(names, fmt.Sprint("own", i))
			b.write(names[i], ownSize)
		}
		printRow(fmt.Sprint(nodes, " nodes that read a volume each"), b.read(plain, ownSize, names...), b.limit(nodes, b.drive.Read))
	}
}

// reportSpecialCases adds the cases that only the rig runs.
func (r *rig) reportSpecialCases(size int64) {
	r.writeAs(narrow, "narrow", size)
	printRow("one reader of data that 0.4.0 would write", r.read(plain, size, "narrow"), r.limit(1, r.drive.Read))
	go r.slowDownADriveInUse()
	printRow("one writer, one drive 100 times slower", r.write("limping", size), r.writeLimit())
}

// slowDownADriveInUse waits until a new writer has widened, and takes the next server that it writes to.
func (r *rig) slowDownADriveInUse() {
	r.awaitReceived(768 * mib)
	limping := r.drive
	limping.Read, limping.Write = limping.Read/100, limping.Write/100
	r.Drives[r.awaitReceived(16*mib)].SetModel(limping)
}

// awaitReceived waits until the servers have got some more bytes, and returns the one that got the most.
func (r *rig) awaitReceived(bytes int64) (server int) {
	before, since := make([]int64, len(r.Hosts)), make([]int64, len(r.Hosts))
	for i, h := range r.Hosts {
		before[i] = h.Received()
	}
	for total := int64(0); total < bytes && r.t.Context().Err() == nil; time.Sleep(100 * time.Microsecond) {
		total = 0
		for i, h := range r.Hosts {
			since[i] = h.Received() - before[i]
			total += since[i]
		}
	}
	return slices.Index(since, slices.Max(since))
}

func printRow(name string, got result, limit hardware.Rate) {
	fmt.Printf("%-42s %10.0f %12.0f %7.2f %14.2f\n", name, got.rate/1e6, limit/1e6, got.rate/limit, got.wire)
}

// writeLimit returns the rate of data that the hardware allows one writer, which also sends the parity.
func (m machines) writeLimit() hardware.Rate {
	return m.limit(1, m.drive.Write) * dataShards / (dataShards + parityShards)
}

// limit returns the rate that the hardware allows between all servers and some nodes.
func (m machines) limit(nodes int, drive hardware.Rate) hardware.Rate {
	servers := hardware.Rate(m.servers)
	limits := []hardware.Rate{servers * m.serverLink, servers * drive, hardware.Rate(nodes) * m.nodeLink}
	return slices.Min(slices.DeleteFunc(limits, func(r hardware.Rate) bool { return r == 0 }))
}
