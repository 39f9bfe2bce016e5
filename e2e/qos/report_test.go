package qos

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"strake/internal/skiptest"
)

var (
	report = flag.Bool("report", false, "run the cases of make bench-qos")
	seed   = flag.Uint64("report.seed", 1, "the seed of the workloads")
	pause  = flag.Duration("report.pause", 30*time.Minute, "how long the cell idles between two checkpoints")
)

// TestReport is `make bench-qos`.
func TestReport(t *testing.T) {
	if !*report {
		skiptest.RunBy(t, "bench-qos")
	}
	base := scene{servers: 12, seed: *seed, pause: *pause, objective: 5 * time.Millisecond}
	base.drive = fastFlash
	t.Run("fast", base.reportCases)
	base.drive = denseFlash
	t.Run("dense", base.reportCases)
	t.Run("crowd", base.reportCrowd)
	t.Run("link", base.reportLink)
	t.Run("drive-stalls", base.reportDriveStalls)
}

func (s scene) reportCases(t *testing.T) {
	run := func(name string, script func(*cluster), change func(*scene)) {
		changed := s
		change(&changed)
		t.Run(name, func(t *testing.T) { printPhases(t.Name(), changed.play(t, script)) })
	}
	run("unenforced", wholeDay, func(s *scene) { s.unenforced = true })
	for _, objective := range []time.Duration{5 * time.Millisecond, 2 * time.Millisecond} {
		run(objective.String(), wholeDay, func(s *scene) { s.objective = objective })
	}
	run("weight-12", wholeDay, func(s *scene) { s.checkpointWeight = 12 })
	run("stalls", wholeDay, func(s *scene) { s.stalls = true })
	for _, limit := range []int64{6, 8, 12, 16, 24, 32, 48} {
		run(fmt.Sprintf("limit-%02d", limit), oneCheckpoint, func(s *scene) { s.unenforced, s.checkpointLimit = true, limit*mib })
	}
}

func printPhases(name string, phases []*phase) {
	fmt.Printf("\nSimulated: %s; p99 in ms, on the inference node and on a training node\n", name)
	fmt.Printf("%-18s %7s %13s %13s %13s %7s %7s  %s\n", "phase", "seconds", "first second", "whole phase", "worst second", "busy, %", "MiB/s", "reads of each drive, % of its rate")
	for _, p := range phases {
		fmt.Printf("%-18s %7.1f %6.1f %6.1f %6.1f %6.1f %13.1f %7.1f %7.0f  %2.0f\n", p.name, p.took.Seconds(),
			p99(p.firstSecond[0]), p99(p.firstSecond[1]), p99(p.all[0]), p99(p.all[1]), p.worstSecond(), percentBusy(p), p.rate(),
			slices.Sorted(slices.Values(p.readLoads)))
	}
	fmt.Printf("%-68s %7.1f\n", "all", percentBusy(phases...))
}
