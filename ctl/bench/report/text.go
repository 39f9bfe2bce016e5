package report

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	"strake/ctl/bench/cases"
	"strake/internal/layout"
)

// Text writes the result in human-readable form: first the performance, then the resource costs.
func (r *Result) Text(w io.Writer) {
	fmt.Fprintf(w, "%s\n\n", r.headline())
	var rates, costs [][]string
	for _, c := range r.Cases {
		rates = append(rates, []string{c.Name, strconv.Itoa(c.Clients), layout.CoarseSizeText(c.Bytes), fmt.Sprintf("%.1f", c.MiBPerS), fmt.Sprintf("%.0f", c.IOPS),
			micros(c.P50), micros(c.P99), micros(c.P999), micros(c.Worst), fmt.Sprintf("%.2f", c.RatioToCeiling), ratioText(c.RatioToDisk),
			fmt.Sprintf("%.2f", c.CPUPerGiB), fmt.Sprintf("%.0f", c.CPUPerOp), fmt.Sprintf("%.2f", c.OtherCoresBusy)})
		if !strings.HasPrefix(c.Name, cases.CeilingPrefix) {
			costs = append(costs, []string{c.Name, fmt.Sprintf("%.0f", c.ClientCPU), fmt.Sprintf("%.0f", c.ChunkdCPU), fmt.Sprintf("%.0f", c.MetaCPU),
				fmt.Sprintf("%.1f", c.Allocations), fmt.Sprintf("%.1f", c.SystemCalls), fmt.Sprintf("%.2f", c.Copied), fmt.Sprintf("%.1f", c.ChunkdAllocs), fmt.Sprintf("%.1f", c.ChunkdCalls), fmt.Sprintf("%.2f", c.ChunkdCopied), fmt.Sprintf("%.2f", c.Device), ratioText(c.FromDisk),
				fmt.Sprintf("%.2f", c.degraded()), fmt.Sprintf("%.0f", c.HedgedReads), fmt.Sprintf("%.3f", c.ExtraRequests), fmt.Sprintf("%.3f", c.ExtraBytes), fmt.Sprintf("%.0f", c.ClientMemory),
				fmt.Sprintf("%.0f", c.ChunkdMemory), fmt.Sprintf("%.0f", c.PeakMemory), fmt.Sprintf("%.2f", c.SlowestToMean)})
		}
	}
	if len(rates) > 0 {
		columns(w, "CASE,CLIENTS,BYTES,MiB/s,IOPS,p50 us,p99 us,p99.9 us,max us,VS TCP,VS DISK,CPU s/GiB,CPU us/op,OTHER LOAD (CORES)", rates)
	}
	if len(costs) > 0 {
		fmt.Fprintln(w)
		columns(w, "CASE,CLIENT us/op,CHUNKD us/op,META us/op,ALLOCS/op,SYSCALLS/op,COPIED B/B,CHUNKD ALLOCS/op,CHUNKD SYSCALLS/op,CHUNKD COPIED B/B,DEVICE B/B,DISK READ B/B,DEGRADED/op,HEDGED,EXTRA REQ/REQ,EXTRA B/B,CLIENT MiB,CHUNKD MiB,TOTAL MiB,SLOWEST/MEAN", costs)
	}
	r.gapsText(w)
	for _, c := range r.Cases {
		if c.RateToBase > 0 {
			fmt.Fprintf(w, "\n%s: %.2f of the rate and %.2f times the CPU time per operation of a fresh %s volume\n", c.Name, c.RateToBase, c.CPUToBase, layout.CoarseSizeText(float64(r.Run.WorkingSet)))
		}
		if c.HarmedShare > 0 {
			fmt.Fprintf(w, "\n%s: the server that is stopped or slow holds %.2f of the data; %.2f of the reads were degraded\n", c.Name, c.HarmedShare, c.degraded())
		}
		if c.RateToHealthy > 0 {
			fmt.Fprintf(w, "\n%s: %.2f of the rate, %.1f times the p50 and %.1f times the p99 of a healthy cell\n", c.Name, c.RateToHealthy, c.P50ToHealthy, c.P99ToHealthy)
		}
		if c.RatioToOne > 0 {
			fmt.Fprintf(w, "\n%s: %d clients together have %.2f of the rate of one, the slowest %.2f of their mean\n", c.Name, c.Clients, c.RatioToOne, c.SlowestToMean)
		}
	}
	for _, n := range r.remarks() {
		fmt.Fprintf(w, "\n! %s\n", n)
	}
}

// gapsText writes the cost of each fault, with each metric next to its target.
func (r *Result) gapsText(w io.Writer) {
	if len(r.Gaps) == 0 {
		return
	}
	var rows [][]string
	for _, g := range r.Gaps {
		target := targetOf(g.Name)
		row := []string{g.Name, strconv.Itoa(g.Faults)}
		for _, f := range [][]float64{{g.LongestWrite, stalled(g.Writes, g.WriteStalls), g.MedianWrite, target.write},
			{g.LongestRead, stalled(g.Reads, g.ReadStalls), g.MedianRead, target.read}, {g.LongestBack, g.MedianBack, target.recovery}} {
			for _, v := range f {
				row = append(row, millis(v))
			}
		}
		rows = append(rows, row)
	}
	if len(r.Cases) > 0 {
		fmt.Fprintln(w)
	}
	columns(w, "FAULT,RUNS,WORST WRITE STALL ms,HOST STALL,MEDIAN,TARGET,WORST READ ms,HOST STALL,MEDIAN,TARGET,WORST RECOVERY ms,MEDIAN,TARGET", rows)
}

// ratioText formats a ratio that is 0 where it was not measured.
func ratioText(v float64) string {
	if v == 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f", v)
}

func millis(v float64) string {
	if v == 0 {
		return "-"
	}
	return fmt.Sprintf("%.0f", v)
}

// columns writes a table: names on the left, numbers right-aligned.
func columns(w io.Writer, header string, rows [][]string) {
	rows = append([][]string{strings.Split(header, ",")}, rows...)
	width := make([]int, len(rows[0]))
	for _, r := range rows {
		for i, cell := range r {
			width[i] = max(width[i], len(cell))
		}
	}
	for _, r := range rows {
		fmt.Fprintf(w, "%-*s", width[0], r[0])
		for i, cell := range r[1:] {
			fmt.Fprintf(w, "  %*s", width[i+1], cell)
		}
		fmt.Fprintln(w)
	}
}

func micros(v float64) string { return fmt.Sprintf("%.0f", v) }

// headline returns one line that describes what was measured, how, and under what other load.
func (r *Result) headline() string {
	devices := "real devices"
	if r.Cell.Emulated != "" {
		devices = "emulated devices " + r.Cell.Emulated
	}
	busy := ""
	if len(r.Cases) > 0 { // otherwise it was not measured
		busy = fmt.Sprintf(", %.2f used by other processes", r.Machine.OtherCoresBusy)
	}
	return fmt.Sprintf("%d+%d on %d chunk servers, %s, cache %s, %s; %d cores%s; working set %s, %s for writes, seed %d; %g s per run, %d runs",
		r.Cell.K, r.Cell.M, r.Cell.ChunkServers, r.Cell.Sync, r.Cell.PageCache, devices,
		r.Machine.Cores, busy, layout.CoarseSizeText(float64(r.Run.WorkingSet)), layout.CoarseSizeText(float64(r.Run.WriteSet)), r.Run.Seed, r.Run.Seconds, r.Run.Repeat)
}

// busyCoresThreshold is the number of cores used by other processes above which a result is flagged as
// doubtful.
const (
	busyCoresThreshold = 0.2
	maxBusyCasesNamed  = 3 // maximum number of cases that the remark names
	// minDegradedShare is the share of degraded reads below which a case with a stopped server is not
	// meaningful. With six servers, the expected share is a sixth.
	minDegradedShare = 0.05
)

// remarks returns the caveats that a reader needs to interpret the results.
func (r *Result) remarks() []string {
	notes := r.Run.Notes
	var busy []string
	for _, c := range r.Cases {
		if c.OtherCoresBusy > busyCoresThreshold {
			busy = append(busy, c.Name)
		}
	}
	if n := len(busy); n > 0 {
		if n > maxBusyCasesNamed {
			busy = append(busy[:maxBusyCasesNamed], fmt.Sprintf("%d more", n-maxBusyCasesNamed))
		}
		notes = append(notes[:len(notes):len(notes)], "other processes used the CPU: rates are too low and latencies too high in "+strings.Join(busy, ", "))
	}
	for _, c := range r.Cases {
		if strings.HasPrefix(c.Name, cases.DegradedPrefix) && !strings.Contains(c.Name, "write") && c.degraded() < minDegradedShare {
			notes = append(notes[:len(notes):len(notes)], fmt.Sprintf("%s: only %.3f of the reads were degraded, so it says little of what these cost", c.Name, c.degraded()))
		}
	}
	return notes
}
