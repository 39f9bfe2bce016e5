package inprocess

import (
	"context"
	"sync"
	"testing"
	"time"

	"strake/client"
)

// No server reports while inference is idle, so neither the servers nor the controller learn of the change from a report.
func TestSwitchingEnforcementOffWhileInferenceIsIdleForgetsTheCeilings(t *testing.T) {
	long(t)
	bubble(t, func(t *testing.T) {
		const objective = 3 * time.Millisecond
		bus := &sharedBus{}
		cell := startOn(t, bus).Dial()
		name := filled(t, cell, "v")
		inference := open(t, cell, name, client.OpenOptions{Class: "inference"})
		enforce := func(on bool) {
			changeClass(t, cell, "inference", func(c *client.Class) { c.SLO, c.Enforce = objective, on })
			time.Sleep(slow * 3 * time.Second)
		}
		slowsAfter := func(reads int64) bool {
			lateReads(t, inference, reads, objective)
			return len(got[[]client.Enforcement](t)(cell.Enforcements(t.Context()))[0].Slowed) > 0
		}
		training := open(t, cell, name, client.OpenOptions{})
		burstIsSlowed := func(reads int64) bool {
			ctx, stop := context.WithCancel(t.Context())
			var group sync.WaitGroup
			defer group.Wait()
			defer stop()
			readUntil(ctx, &group, training, 4, func(n int64) int64 { return n * 37 * jobPiece })
			return slowsAfter(reads)
		}
		enforce(true)
		if !burstIsSlowed(600) {
			t.Fatal("training is not slowed on a crowded bus")
		}
		time.Sleep(10 * time.Second)
		bus.roomy.Store(true)
		enforce(false)
		enforce(true)
		if burstIsSlowed(100) {
			t.Error("training still has its ceiling from before enforcement was switched off")
		}
	})
}
