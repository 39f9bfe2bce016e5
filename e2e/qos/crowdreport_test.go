package qos

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/e2e/hardware"
)

var seeds = flag.Uint64("report.seeds", 5, "over how many seeds the cases with a crowd run")

const (
	crowdReaders, savingRanks = 200, 32
	bytesOfRank               = 24 * mib
)

// figures collects named results over several seeds.
type figures struct {
	names  []string
	values map[string][]float64
}

func (f *figures) add(name string, value float64) {
	if f.values == nil {
		f.values = map[string][]float64{}
	}
	if f.values[name] == nil {
		f.names = append(f.names, name)
	}
	f.values[name] = append(f.values[name], value)
}

// overSeeds runs a case for each seed, and prints the range of each of its figures.
func (s scene) overSeeds(t *testing.T, run func(scene, *figures)) {
	var f figures
	first := s.seed
	for ; s.seed < first+*seeds; s.seed++ {
		run(s, &f)
	}
	fmt.Printf("\nSimulated: %s, seeds %d to %d\n%-64s %8s %8s\n", t.Name(), first, s.seed-1, "", "lowest", "highest")
	for _, name := range f.names {
		fmt.Printf("%-64s %8.2f %8.2f\n", name, slices.Min(f.values[name]), slices.Max(f.values[name]))
	}
}

// reportCrowd runs the cases of make bench-qos with hundreds of readers.
func (s scene) reportCrowd(t *testing.T) {
	s.servers, s.drive = 6, fastFlash
	for _, name := range []string{"programs", "agents"} {
		s.agents = name == "agents"
		t.Run(name, func(t *testing.T) {
			s.overSeeds(t, func(s scene, f *figures) {
				s.play(t, func(c *cluster) { c.serveBesideCrowd(crowdReaders, savingRanks, 8*time.Second, f) })
			})
		})
	}
	s.agents = false
	t.Run("overload", func(t *testing.T) {
		s.overSeeds(t, func(s scene, f *figures) {
			var best, rate, slowest float64
			for _, readers := range []int{2, 8, 32, crowdReaders} {
				s.play(t, func(c *cluster) { rate, slowest = c.overload(c.newCrowd(readers)) })
				f.add(fmt.Sprintf("%d readers, MiB/s", readers), rate)
				best = max(best, rate)
			}
			f.add("the largest crowd's rate, as a part of the best", rate/best)
			f.add("its slowest reader's rate, as a part of the mean", slowest)
		})
	})
}

// timeToRead returns how long the drives take for all that some readers have in flight.
func (c *cluster) timeToRead(readers int) time.Duration {
	seconds := float64(readers*crowdDepth*crowdReadBytes) / float64(c.servers) / float64(c.drive.Read)
	return time.Duration(seconds * float64(time.Second))
}

// overload returns the MiB/s of a crowd that has the cell to itself, and the slowest reader's part of the mean.
func (c *cluster) overload(k *crowd) (rate, slowest float64) {
	readers := len(k.volumes)
	defer c.startReading(k)()
	time.Sleep(c.timeToRead(readers))
	k.take()
	window := max(2*c.timeToRead(readers), time.Second)
	time.Sleep(window)
	total, slowest := k.take()
	c.t.Logf("%d readers have asked for %d MiB to replace late replies", readers, k.extraBytes()/mib)
	return float64(total) / mib / window.Seconds(), slowest
}

// serveBesideCrowd measures a model server in an idle cell, from the moment when a crowd starts, and while some of its ranks save.
func (c *cluster) serveBesideCrowd(readers, ranks int, length time.Duration, f *figures) {
	k, program := c.newCrowd(readers), c.inference[0]
	if c.agents {
		program = k.programs[0]
	}
	server := c.startServing(program)
	defer server.stop()
	time.Sleep(2 * length)
	alone := server.take()
	for kind, request := range servingMix {
		f.add(fmt.Sprintf("idle: p99 of a %s, ms", request.name), p99(alone[kind]))
	}
	measure := func(name string, work func()) {
		began, written := time.Now(), c.sumOfDrives((*hardware.Drive).BytesWritten)
		read := c.sumOfDrives((*hardware.Drive).BytesRead) - k.extraBytes()
		work()
		latencies := server.take()
		for kind, request := range servingMix {
			f.add(fmt.Sprintf("%s: p99 of a %s, ms", name, request.name), p99(latencies[kind]))
			if request.bytes == kvBlock {
				f.add(fmt.Sprintf("%s: p99 of a %s, times idle", name, request.name), p99(latencies[kind])/p99(alone[kind]))
			}
		}
		// The crowd's reads take many seconds, so their bytes are counted at the drives.
		trained := c.sumOfDrives((*hardware.Drive).BytesRead) - k.extraBytes() - read - latencies.bytesRead()
		written = c.sumOfDrives((*hardware.Drive).BytesWritten) - written
		left := float64(c.servers)*time.Since(began).Seconds() - c.driveSeconds(latencies.bytesRead(), written)
		f.add(name+": training's part of the drives' remaining time", c.driveSeconds(trained, 0)/left)
		f.add(name+": seconds", time.Since(began).Seconds())
		c.t.Logf("%s: the crowd has asked for %d MiB to replace late replies", name, k.extraBytes()/mib)
	}
	defer c.startReading(k)()
	measure("crowd", func() { time.Sleep(length) })
	measure("save", func() {
		var saves errgroup.Group
		for rank, program := range k.programs[:ranks] {
			saves.Go(func() error { return c.write(program, partOf("crowd", rank), "checkpoint", bytesOfRank) })
		}
		c.must(saves.Wait())
	})
}

// driveSeconds returns how long some bytes occupy a drive's bus.
func (c *cluster) driveSeconds(read, written int64) float64 {
	return float64(read)/float64(c.drive.Read) + float64(written)/float64(c.drive.Write)
}
