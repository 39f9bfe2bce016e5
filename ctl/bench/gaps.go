package bench

import (
	"context"
	"time"

	"strake/ctl/bench/cases"
	"strake/ctl/bench/report"
	"strake/ctl/bench/worker"
	"strake/internal/errs"
)

// gapLoads returns the two loads that run during a fault.
func gapLoads(fault string) []cases.Case {
	write := cases.Case{Name: "gap-write", Block: 4 * cases.KiB, Depth: 2, Write: true, Random: true, Flush: true}
	if fault == cases.GapStopIdle {
		write.Depth, write.Rate = 1, 3
	}
	return []cases.Case{write, {Name: "gap-read", Block: 4 * cases.KiB, Depth: 2, Random: true, Class: "inference"}}
}

// pauses reports whether a fault pauses its server instead of killing it.
func pauses(fault string) bool { return fault == cases.GapStop || fault == cases.GapStopIdle }

// gap measures the I/O gap that a fault causes: the longest interval without a durable write. It injects
// the fault the requested number of times, with the same clients throughout.
func (b *bench) gap(ctx context.Context, name string) (err error) {
	switch {
	case b.target.localCluster == nil:
		b.notes = append(b.notes, name+" is left out: servers of a cell that is in use are not stopped")
		return nil
	case name == cases.GapLeader && len(b.target.localCluster.Metas) < 3:
		b.notes = append(b.notes, name+" is left out: a single metadata server has no failover; use --metas 3")
		return nil
	}
	g := report.Gap{Name: name, Writes: []float64{}, Reads: []float64{}, WriteStalls: []float64{}, ReadStalls: []float64{}}
	runTrial := b.killWriter
	if name != cases.GapWriter {
		loads, err := b.gapWorkers(ctx, name)
		if err != nil {
			return err
		}
		defer loads.group.Stop()
		runTrial = loads.runTrial
	}
	for i := range b.Repeat {
		b.notifyRun(name, i, nil)
		if err := runTrial(ctx, &g, i); err != nil {
			return errs.Wrap(err, "%s, fault %d", name, i+1)
		}
	}
	g.Finish()
	b.gaps = append(b.gaps, g)
	return nil
}

// addGap records one fault: the longest time without a write, and the longest read.
func addGap(g *report.Gap, write, read worker.Span, stallMonitor *worker.Stalls) {
	g.Writes, g.WriteStalls = append(g.Writes, millisOf(write.Length())), append(g.WriteStalls, millisOf(stallMonitor.Within(write, true)))
	g.Reads, g.ReadStalls = append(g.Reads, millisOf(read.Length())), append(g.ReadStalls, millisOf(stallMonitor.Within(read, false)))
}

func millisOf(d time.Duration) float64 { return report.Rounded(1000 * d.Seconds()) }
