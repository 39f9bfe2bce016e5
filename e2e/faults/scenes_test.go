//go:build faults

package faults

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

var (
	seed   = flag.Uint64("seed", 1, "decides the loads' requests, and the scenes that are drawn")
	drawn  = flag.Int("drawn", 0, "how many scenes to draw, after the fixed ones")
	report = flag.Bool("report", false, "print a missed bound without failing")
)

// scene is one row of the table.
type scene struct {
	cell  cell
	load  load
	fault fault
	bounds
}

// bounds are what a scene must keep. A zero field demands nothing. No scene may blame a healthy drive.
type bounds struct {
	length   time.Duration // of the fault; 0 means faultyFor
	runs     int           // over which rate and bytes are averaged; 0 means 1
	worst    time.Duration
	rate     float64
	bytes    float64
	segments int
	named    time.Duration
}

var (
	six, seven, large = cell{servers: 6}, cell{servers: 7}, cell{servers: 24}
	denseSix          = cell{servers: 6, drives: 8}
	denseSeven        = cell{servers: 7, drives: 8}
	denseLarge        = cell{servers: 24, drives: 8}
	fullSix           = cell{servers: 6, full: true}
	weakSeven         = cell{servers: 7, weak: true}

	quick     = bounds{worst: 100 * ms, rate: 0.9}
	steady    = bounds{rate: 0.9}
	streaming = bounds{worst: 500 * ms, rate: 0.85}
	blameless = bounds{bytes: 1.15}
	// A wide writer's rate depends on how its few segments happen to overlap.
	wideWriting = bounds{runs: 8, worst: 500 * ms, rate: 0.85}
)

var fixedScenes = []scene{
	{six, busyVolume, slowerBy(15 * ms), quick},
	{six, busyVolume, slowerBy(50 * ms), quick},
	{seven, busyVolume, slowerBy(50 * ms), quick},
	{six, busyVolume, hung, quick},
	{seven, busyVolume, both(stallsOnce, stalls), quick},
	{six, busyVolume, flapping, bounds{worst: 100 * ms, rate: 0.9, segments: 8}},
	{denseSix, busyVolume, slowerBy(50 * ms), quick},
	{seven, throttledVolume, paused, quick},
	{six, idleVolume, paused, quick},
	{seven, idleVolume, deaf, quick},
	{seven, idleVolume, stalls, bounds{length: 2 * time.Minute, worst: 100 * ms, named: 2 * time.Minute}},
	{six, busyVolumes, hung, quick},
	{seven, busyVolumes, stalls, quick},
	{denseSeven, busyVolumes, paused, quick},
	{large, idleVolumes, deaf, quick},
	{denseLarge, idleVolumes, hung, quick},
	{six, idleVolumes, flapping, quick},
	{six, unflushed, hung, quick},
	{six, newVolumes, hung, quick},
	{denseSeven, newVolumes, paused, quick},
	{weakSeven, halfLoadCommits, slowerBy(50 * ms), steady},
	{weakSeven, halfLoadReads, slowerBy(50 * ms), steady},
	{six, smallReads, slowerBy(15 * ms), quick},
	{denseSix, smallReads, slowerBy(50 * ms), quick},
	{denseSix, smallReads, paused, quick},
	{six, smallReads, stalls, bounds{length: 2 * time.Minute, worst: 100 * ms, rate: 0.9, named: 2 * time.Minute}},
	{six, smallReads, recovers, bounds{length: 30 * time.Second, worst: 100 * ms, bytes: 1.15}},
	// The busy drive takes five times as long as its peers even without its queue, so it counts as slow.
	{weakSeven, smallReads, outweighed, quick},
	{six, hastyReads, hung, quick},
	{six, opens, both(paused, paused), bounds{worst: time.Second, rate: 0.9}},
	{seven, largeReads, hung, bounds{worst: 200 * ms, rate: 0.9}},
	{large, wideWriter, slowerBy(15 * ms), wideWriting},
	{large, wideWriter, hung, wideWriting},
	{six, shortWriter, hung, bounds{worst: 500 * ms}},
	{large, streamReader, slowerBy(50 * ms), streaming},
	// The cell does not name a slow link, so the reader tries it after each quarantine.
	// The scene lasts until the quarantine has reached its longest, so that the rate includes every try.
	{large, streamReader, slowLink, bounds{length: 2 * time.Minute, worst: 500 * ms, rate: 0.85}},
	{cell{servers: 6, slowNodes: true}, streamReader, slowerBy(50 * ms), streaming},
	{six, fileSaves, hung, bounds{worst: 200 * ms, rate: 0.9}},
	{seven, fileSaves, flappingNameServer, bounds{length: 2 * time.Minute, rate: 0.9}},

	{large, idleVolumes, both(hung, paused), bounds{worst: time.Second, rate: 0.9}},
	{seven, busyVolume, both(hung, slowerBy(50*ms)), quick},
	{seven, idleVolume, pausedOneByOne, quick},
	{large, busyVolume, both(allStallOnce, after(3*time.Second, both(hung, hung))), bounds{worst: 3 * time.Second, rate: 0.9}},
	{seven, busyVolume, both(deaf, after(3*time.Second, hung)), quick},
	{six, smallReads, both(hung, hung), bounds{worst: 500 * ms, rate: 0.9}},
	// The first two drives are still avoided when the server pauses.
	{six, smallReads, both(both(recovers, recovers), after(2100*ms, paused)), bounds{worst: 200 * ms}},
	{six, busyVolume, both(hung, noLeader(2*time.Second)), bounds{worst: 8 * time.Second, rate: 0.9}},
	{six, smallReads, both(hung, noLeader(2*time.Second)), quick},
	{six, busyVolume, both(stalls, noLeader(8*time.Second)), bounds{worst: 500 * ms}},
	{fullSix, busyVolume, hung, bounds{worst: 4 * time.Second, rate: 0.9}},

	{six, streamReader, fullLinks, blameless},
	{large, streamReader, fullLinks, blameless},
	{large, shortWriter, fullLinks, blameless},
	{seven, shortWriter, fullNodeLink, blameless},
	{six, shortWriter, unevenLinks, bounds{bytes: 1.03}},
	// The share of the reads that go to the hot drive depends on the placement, and may be too small to matter.
	{weakSeven, smallReads, hotDrive, bounds{runs: 8, bytes: 1.1}},
	// Whether the busy drive becomes suspect at all depends on the few reads that meet the start of the fault.
	{weakSeven, mediumReads, outweighed, bounds{runs: 16, bytes: 1.15}},
	{six, edgeReads, fullLinks, blameless},
	{six, largeReads, throttled, blameless},
	{seven, shortWriter, throttled, blameless},
	{six, largeReads, tightened(16 * mib), bounds{bytes: 1}}, // A hedge would use up the limit.
	{six, edgeReads, tightened(mib), bounds{bytes: 1.03}},
	{six, longWriter, unevenLinks, bounds{bytes: 1.03}},
	// The drives stay faster than failslow.Limits.Busy. Below that, more traffic does not explain a slow probe.
	{seven, heavyReads, overload(8e6), blameless},
	{seven, busyVolumes, overload(1e6), bounds{bytes: 1.15, segments: 100}},
	// Some runs fail over once, when the drives lose their speed and the last syncs were still fast.
	{six, steadyWriters, overload(20e6), bounds{length: time.Minute, runs: 3, bytes: 1.05}},
	{seven, busyVolume, pausedClient, bounds{bytes: 1.15, segments: 4}},
	{six, streamReader, pausedClient, blameless},
	{six, largeReads, allStall, blameless},
	{seven, shortWriter, allStall, blameless},
	{large, streamReader, pausesInTurn, blameless},
	{seven, smallReads, noise, blameless},
	{seven, busyVolume, noise, bounds{length: time.Minute, bytes: 1.15, segments: 15}},
}

// drawScene combines one bad part with a cell and a load of small requests.
func drawScene(random *rand.Rand) scene {
	cells := []cell{six, seven, large, denseSix, denseSeven}
	loads := []load{busyVolume, idleVolume, busyVolumes, idleVolumes, unflushed, smallReads}
	faults := []fault{slowerBy(15 * ms), slowerBy(50 * ms), hung, stalls, paused, flapping, deaf}
	return scene{cells[random.IntN(len(cells))], loads[random.IntN(len(loads))], faults[random.IntN(len(faults))], quick}
}

func (s scene) String() string { return fmt.Sprintf("%s,%s,%v", s.fault.name, s.load.name, s.cell) }

func TestScenes(t *testing.T) {
	scenes, random := fixedScenes, rand.New(rand.NewPCG(*seed, 1))
	for range *drawn {
		scenes = append(scenes, drawScene(random))
	}
	fmt.Printf("%-42s %9s %6s %6s %9s %9s %7s\n", "fault,load,servers x drives", "worst, ms", "rate", "bytes", "segments", "named, s", "blamed")
	for _, s := range scenes {
		t.Run(s.String(), s.check)
	}
}

// check runs the scene, prints its row, and compares that with the bounds.
func (s scene) check(t *testing.T) {
	o := s.runAll(t, *seed)
	named, missed := "", strings.Join(s.missedBy(o), ", ")
	if o.named > 0 {
		named = fmt.Sprintf("%.0f", o.named.Seconds())
	}
	fmt.Printf("%-42v %9d %6.2f %6.2f %9d %9s %7d  %s\n", s, o.worst.Milliseconds(), o.rate, o.bytes, o.segments, named, o.blamed, missed)
	if missed != "" && !*report {
		t.Fail()
	}
}

func (b bounds) missedBy(o outcome) (missed []string) {
	want := func(kept bool, format string, bound any) {
		if !kept {
			missed = append(missed, "want "+fmt.Sprintf(format, bound))
		}
	}
	want(b.worst == 0 || o.worst <= b.worst, "at most %v", b.worst)
	want(o.rate >= b.rate, "a rate of %v", b.rate)
	want(b.bytes == 0 || o.bytes <= b.bytes, "at most %v times the bytes", b.bytes)
	want(b.segments == 0 || o.segments <= b.segments, "at most %v segments", b.segments)
	want(b.named == 0 || o.named > 0 && o.named <= b.named, "the drive named within %v", b.named)
	want(o.blamed == 0, "%v blamed", 0)
	return missed
}
