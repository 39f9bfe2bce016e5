package bench_test

import (
	"strings"
	"testing"

	"strake/ctl/bench/report"
)

// costs are what one operation may cost: about twice what it does. None of it
// depends on how fast the machine is, but where the table says so.
type costs struct {
	allocs, calls, copied                   float64 // of the client; copied bytes per byte
	chunkdAllocs, chunkdCalls, chunkdCopied float64 // of all chunk servers
	device                                  float64 // bytes per byte
}

// costLimits are the bounds by case. A system call takes what has arrived, so there are
// more of them where large writes trickle in, and where a slow machine has fewer small
// requests to send at once: these bounds are what it comes to without any luck.
func costLimits() map[string]costs {
	return map[string]costs{
		"seqread-4m":                {6, 24, 0.01, 50, 17, 0.01, 1.5},
		"seqread-1m":                {2, 7, 0.03, 15, 5, 0.01, 1.5},
		"seqread-128k-qd1":          {2, 3, 1.01, 4, 3, 0.01, 1.5}, // what is read ahead is copied
		"randread-128k":             {1, 5, 0.05, 4, 3, 0.01, 1.5},
		"randread-4k-qd1":           {1, 5, 1.01, 3, 6, 0.01, 1.5},
		"randread-4k-qd32":          {1, 5, 1.01, 3, 6, 0.01, 1.5}, // unlucky: as one at a time
		"shuffle":                   {3, 9, 0.02, 15, 6, 0.01, 1.5},
		"hotstart":                  {3000, 170, 0.02, 1000, 50, 0.01, 1.5}, // 16 clients open the tag for a few reads each
		"seqwrite-4m":               {250, 100, 1.01, 1000, 400, 0.1, 3},    // unlucky: 16 KiB a call
		"randwrite-4k-qd1":          {20, 18, 1.01, 50, 25, 13, 7},
		"randwrite-4k-qd1-noflush":  {30, 18, 1.01, 50, 25, 13, 7},
		"randwrite-4k-qd32":         {20, 18, 1.01, 50, 25, 13, 7}, // unlucky: as one at a time
		"randwrite-4k-qd32-noflush": {20, 18, 1.01, 50, 25, 13, 7}, // the same
	}
}

// perRun is what a run costs beside its operations: heartbeats, the questions for these
// very counters, pools that are filled again. Devices count in bytes.
func perRun(name string) costs {
	c := costs{allocs: 1000, calls: 32, chunkdAllocs: 12000, chunkdCalls: 32, device: 256 << 10}
	if strings.HasPrefix(name, "seqread-") {
		c.device = 16 << 20 // read ahead, and not asked for by the end
	}
	return c
}

// scrubbing is what the devices together read a second in a cell older than a minute.
const scrubbing = 6 << 20

// perExtra is what a request costs that takes the place of a late one: it is decoded from
// other shards, on a machine that was too busy to answer and hands bytes over in crumbs.
func perExtra(block int64) costs {
	crumbs := float64(block) / 4096
	return costs{allocs: 400, calls: 8 + 4*crumbs, copied: 4, chunkdAllocs: 400, chunkdCalls: 8 + 4*crumbs, chunkdCopied: 0, device: 4}
}

// checkCosts holds the least of a case's runs against the bounds: what else went on
// beside one of them is not what an operation costs. With a server slow or stopped, the
// cost depends on the time, and shards are made again beside it: there only the client's
// copies are bounded, and that it counts at all.
func checkCosts(t *testing.T, c report.Outcome) {
	t.Helper()
	if c.SystemCalls <= 0 || c.ChunkdCalls <= 0 || c.Allocations <= 0 || c.ChunkdAllocs <= 0 {
		t.Errorf("%s: nothing is counted: %+v", c.Name, c.Figures)
	}
	write := strings.Contains(c.Name, "write")
	if write && (c.Copied < 0.99 || c.Copied > 1.01) { // into the volume's own memory, once
		t.Errorf("%s: %g bytes are copied per byte written", c.Name, c.Copied)
	}
	limit, well := costLimits()[c.Name]
	if !well {
		if !strings.HasPrefix(c.Name, "degraded-") && !strings.HasPrefix(c.Name, "limping-") {
			t.Errorf("%s has no bounds", c.Name)
		}
		return
	}
	run, extra, ops := perRun(c.Name), perExtra(c.BlockBytes), c.Min.Ops
	run.device = (run.device + scrubbing*c.Max.Seconds) / c.Min.Bytes * ops
	for _, f := range []struct {
		what                   string
		got, limit, run, extra float64
	}{
		{"client's allocations", c.Min.Allocations, limit.allocs, run.allocs, extra.allocs},
		{"client's system calls", c.Min.SystemCalls, limit.calls, run.calls, extra.calls},
		{"client's copied bytes per byte", c.Min.Copied, limit.copied, run.copied, extra.copied},
		{"chunk servers' allocations", c.Min.ChunkdAllocs, limit.chunkdAllocs, run.chunkdAllocs, extra.chunkdAllocs},
		{"chunk servers' system calls", c.Min.ChunkdCalls, limit.chunkdCalls, run.chunkdCalls, extra.chunkdCalls},
		{"chunk servers' copied bytes per byte", c.Min.ChunkdCopied, limit.chunkdCopied, run.chunkdCopied, extra.chunkdCopied},
		{"device bytes per byte", c.Min.Device, limit.device, run.device, extra.device},
	} {
		if raceEnabled && strings.HasSuffix(f.what, "allocations") {
			continue
		}
		if most := f.limit + f.run/ops + f.extra*c.Min.ExtraRequests; f.got > most {
			t.Errorf("%s: %s %g per operation, at most %g; %g operations, %g extra requests", c.Name, f.what, f.got, most, ops, c.Min.ExtraRequests)
		}
	}
}
