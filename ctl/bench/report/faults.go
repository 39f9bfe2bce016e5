package report

import (
	"slices"

	"strake/ctl/bench/cases"
)

// Fault is throughput over time while one chunk server is killed and comes back.
type Fault struct {
	Name        string    `json:"name"`
	StepMs      int64     `json:"step_ms"`
	MiBPerS     []float64 `json:"mib_per_s"` // by step
	KilledAt    float64   `json:"killed_at_s"`
	RestartedAt float64   `json:"restarted_at_s,omitempty"` // 0 means not within the run
}

// Gap is the effect of a fault on clients, for each time that it was injected. One process writes 4 KiB
// blocks and makes each durable, and another process reads. In gap-writer there is no reader, and the writer
// is the process that is killed. In gap-stop-idle, the slowest write counts as the gap.
type Gap struct {
	Name         string  `json:"name"`
	Faults       int     `json:"faults"`
	LongestWrite float64 `json:"longest_gap_without_write_ms"` // between two durable writes
	MedianWrite  float64 `json:"median_gap_without_write_ms"`
	LongestRead  float64 `json:"longest_read_ms"`
	MedianRead   float64 `json:"median_longest_read_ms"` // median of each fault's longest read
	// LongestBack is the longest time until a new client had opened a volume (gap-leader), or had written to
	// the dead writer's volume (gap-writer).
	LongestBack float64   `json:"longest_until_back_ms,omitempty"`
	MedianBack  float64   `json:"median_until_back_ms,omitempty"`
	Writes      []float64 `json:"gaps_without_write_ms"` // by fault
	Reads       []float64 `json:"longest_reads_ms"`
	WriteStalls []float64 `json:"machine_stalls_in_gaps_ms"` // for how much of each gap the machine itself, or its disk, was stalled
	ReadStalls  []float64 `json:"machine_stalls_in_reads_ms"`
	Backs       []float64 `json:"until_back_ms,omitempty"`
}

// gapTarget is the longest write stall, read latency and recovery time that a fault may cause, in milliseconds.
// Zero means no target.
type gapTarget struct{ write, read, recovery float64 }

func targetOf(name string) gapTarget {
	return map[string]gapTarget{
		cases.GapKill:     {write: 500, read: 100},
		cases.GapStop:     {write: 200, read: 250},
		cases.GapStopIdle: {write: 200, read: 250},
		cases.GapLeader:   {recovery: 5000},
		cases.GapWriter:   {recovery: 10000},
	}[name]
}

// stalled returns how long the machine was stalled during the longest of times.
func stalled(times, stalls []float64) float64 {
	if len(times) == 0 {
		return 0
	}
	return stalls[slices.Index(times, slices.Max(times))]
}

func (g *Gap) Finish() {
	g.Faults = max(len(g.Writes), len(g.Backs))
	g.LongestWrite, g.MedianWrite = longest(g.Writes)
	g.LongestRead, g.MedianRead = longest(g.Reads)
	g.LongestBack, g.MedianBack = longest(g.Backs)
}

// longest returns the maximum and the median of list.
func longest(list []float64) (most, middle float64) {
	if len(list) == 0 {
		return 0, 0
	}
	list = slices.Sorted(slices.Values(list))
	return list[len(list)-1], list[len(list)/2]
}
