package e2e

import (
	"flag"
	"slices"
	"time"

	"strake/ctl/bench/localcell"
	"strake/e2e/testcell"
)

var tortureWide = flag.Bool("torture.wide", false, "torture a larger cell, with writers that widen")

const (
	wideServers = 16
	// A wide writer's operations have up to wideBlocks. After wideOps of them it has about six segments open.
	wideBlocks = 768
	wideOps    = 250
)

// widenCell leaves room for a writer's segments, even with two servers away and one drained.
func widenCell(opts *localcell.Options) {
	opts.Chunkds = wideServers
	opts.MetaArgs = append(opts.MetaArgs, "--shard-length", "4194304")
}

// spawnWide starts the planned writer with large writes, and waits until it has had the time to widen.
func (x *torture) spawnWide() {
	x.plan.Most, x.plan.Every = wideBlocks, 40*time.Millisecond
	x.writer, x.out = spawnWriter(x.t, x.c, x.plan)
	for range wideOps / 50 {
		x.progress(50)
	}
}

// noteWidth records how wide the writer was whose volume has just been recovered.
func (x *torture) noteWidth() {
	x.widths = append(x.widths, testcell.WidthOf(x.segmentsOf(x.plan.Volume).Segments))
}

// checkWidths fails a run that has not tested wide writers.
func (x *torture) checkWidths() {
	x.t.Logf("the writers had so many segments open: %v", x.widths)
	if slices.Max(x.widths) <= testcell.NarrowWidth {
		x.t.Error("no writer was wide")
	}
}
