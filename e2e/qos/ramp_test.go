package qos

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"strake/client"
	"strake/e2e/hardware"
	"strake/internal/skiptest"
)

const rampInterval = 200 * time.Millisecond

// plainDrive has no flash, so a read waits only for the transfers before it.
func plainDrive(write hardware.Rate) hardware.DriveModel {
	return hardware.DriveModel{Read: 2 * hardware.GB, Write: write, Latency: 100 * time.Microsecond}
}

// ramp writes a cell's first checkpoint for some time, beside inference alone. It returns a drive's MiB/s in each rampInterval.
func (s scene) ramp(t *testing.T, length time.Duration) (rates []float64, p *phase) {
	phases := s.play(t, func(c *cluster) {
		c.whileBusy(nil, func() {
			defer c.startSaving(c.trainers)()
			c.measure("checkpoint", func() int64 {
				for range length / rampInterval {
					before := c.Drives[0].BytesWritten()
					time.Sleep(rampInterval)
					rates = append(rates, float64(c.Drives[0].BytesWritten()-before)/mib/rampInterval.Seconds())
				}
				return 0
			})
		})
	})
	t.Logf("p99 is %.1f ms, and a drive writes %.0f MiB/s: %.0f", p99(phases[0].all[0]), mean(rates), rates)
	return rates, phases[0]
}

// startSaving has some trainers write as fast as they can, until stop is called.
func (c *cluster) startSaving(trainers []*client.Cell) (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var ranks sync.WaitGroup
	for rank, program := range trainers {
		name := partOf("endless", rank)
		_, err := program.CreateVolume(ctx, name, client.VolumeOptions{Size: 16 << 30, Class: "checkpoint"})
		c.must(err)
		v, err := program.Open(ctx, name, client.OpenOptions{Write: true})
		c.must(err)
		ranks.Go(func() {
			if err := fill(ctx, v); err != nil {
				c.t.Error(err)
			}
		})
	}
	return func() {
		cancel()
		ranks.Wait()
	}
}

func mean(rates []float64) (sum float64) {
	for _, rate := range rates {
		sum += rate
	}
	return sum / float64(len(rates))
}

func TestAFirstCheckpointSpeedsUpQuicklyIfTheObjectiveLeavesRoom(t *testing.T) {
	skiptest.Long(t, "it moves several gigabytes")
	s := scene{servers: 3, drive: plainDrive(2 * hardware.GB), seed: 1, objective: 5 * time.Millisecond}
	rates, p := s.ramp(t, 1600*time.Millisecond)
	if rates[len(rates)-1] < 1024 || p99(p.all[0]) > 5 {
		t.Error("want 1 GiB/s in the end, within the objective")
	}
}

func TestACheckpointGetsItsRateBackIfNoSlowingKeepsTheObjective(t *testing.T) {
	skiptest.Long(t, "it moves several gigabytes")
	const full = 150
	s := scene{servers: 3, drive: plainDrive(full * mib), seed: 1, objective: 50 * time.Microsecond}
	rates, _ := s.ramp(t, 6*time.Second)
	// Reads, and the latency of each piece, take a tenth of the drive's time.
	if rates[len(rates)-1] < 0.8*full {
		t.Errorf("want most of %d MiB/s in the end", full)
	}
}

// reportDriveStalls shows how long a checkpoint stays slowed for stalls that it does not cause.
func (s scene) reportDriveStalls(t *testing.T) {
	s.servers, s.drive, s.driveStalls = 3, plainDrive(150*mib), true
	rates, _ := s.ramp(t, 30*time.Second)
	fmt.Printf("Simulated: %s; a drive's MiB/s in each second:", t.Name())
	for second := range slices.Chunk(rates, int(time.Second/rampInterval)) {
		fmt.Printf(" %.0f", mean(second))
	}
	fmt.Println()
}
