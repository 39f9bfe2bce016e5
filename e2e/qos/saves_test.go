package qos

import (
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/e2e/hardware"
	"strake/internal/skiptest"
)

// Each rank waits for seconds. One that took that for a failed server would write its stripes again.
func TestRanksThatOverloadTheDrivesWriteTheirDataOnce(t *testing.T) {
	skiptest.Long(t, "it moves a gigabyte")
	const ranks, bytes = 24, 16 * mib
	s := scene{servers: 3, drive: hardware.DriveModel{Read: hardware.GB, Write: 15 * mib}, seed: 1, objective: 5 * time.Millisecond}
	s.play(t, func(c *cluster) {
		k := c.newCrowd(ranks)
		began, before := time.Now(), c.sumOfDrives((*hardware.Drive).BytesWritten)
		var saves errgroup.Group
		for rank, program := range k.programs {
			saves.Go(func() error { return c.write(program, partOf("crowd", rank), "checkpoint", bytes) })
		}
		c.must(saves.Wait())
		times := float64(c.sumOfDrives((*hardware.Drive).BytesWritten)-before) / (1.5 * ranks * bytes)
		c.t.Logf("the drives have written the data and its parity %.2f times, in %v", times, time.Since(began))
		if times > 1.1 {
			c.t.Error("want at most 1.1 times")
		}
	})
}
