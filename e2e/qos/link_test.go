package qos

import (
	"fmt"
	"testing"
	"time"

	"strake/e2e/hardware"
	"strake/internal/skiptest"
)

// queuedBytes lets six connections queue for 20 ms on a link of 1 Gbit/s, as in make bench-network.
const queuedBytes = 416 << 10

// fillLink has a node save or train through a slow link. The phase begins after settling, and counts the drives' bytes.
func (s scene) fillLink(t *testing.T, saves bool, settling, length time.Duration) *phase {
	s.servers, s.drive, s.slowLink = 6, plainDrive(hardware.GB), true
	return s.play(t, func(c *cluster) {
		node, moved := c.trainers[sharedRank:], (*hardware.Drive).BytesRead
		trainers, savers := node, node[:0]
		if saves {
			trainers, savers, moved = nil, node, (*hardware.Drive).BytesWritten
		}
		c.whileBusy(trainers, func() {
			defer c.startSaving(savers)()
			time.Sleep(settling)
			c.measure("full link", func() int64 {
				before := c.sumOfDrives(moved)
				time.Sleep(length)
				return c.sumOfDrives(moved) - before
			})
		})
	})[0]
}

func (c *cluster) sumOfDrives(bytes func(*hardware.Drive) int64) (sum int64) {
	for _, d := range c.Drives {
		sum += bytes(d)
	}
	return sum
}

// Without enforcement, p99 is about 20 ms, and the link carries 119 MiB/s.
func TestInferenceIsProtectedOnAFullLinkAtLittleCost(t *testing.T) {
	skiptest.Long(t, "it moves several gigabytes")
	for _, saves := range []bool{true, false} {
		p := scene{seed: 1, objective: 5 * time.Millisecond}.fillLink(t, saves, 2*time.Second, 2*time.Second)
		if p99(p.all[1]) > 5 || p.rate() < 100 {
			t.Errorf("saves %v: p99 is %.1f ms at %.0f MiB/s, want at most 5 ms at 100 MiB/s", saves, p99(p.all[1]), p.rate())
		}
	}
}

// reportLink runs the cases of make bench-qos with a full link.
func (s scene) reportLink(t *testing.T) {
	run := func(name string, change func(*scene)) {
		changed := s
		change(&changed)
		t.Run(name, func(t *testing.T) {
			for _, load := range []string{"checkpoint", "training"} {
				p := changed.fillLink(t, load == "checkpoint", 5*time.Second, 15*time.Second)
				fmt.Printf("Simulated: %s, %s: p99 is %.1f ms, and the drives move %.0f MiB/s\n", t.Name(), load, p99(p.all[1]), p.rate())
			}
		})
	}
	run("unenforced", func(s *scene) { s.unenforced = true })
	run("5ms", func(*scene) {})
	run("out-of-reach", func(s *scene) { s.objective = 50 * time.Microsecond })
	run("few-servers", func(s *scene) { s.hotBytes = 2 * mib })
}
