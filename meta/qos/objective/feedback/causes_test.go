package feedback

import (
	"slices"
	"testing"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
)

func TestAClientThatStallsNowAndThenSlowsNothing(t *testing.T) {
	eachRate(t, func(c *cell) {
		const steps = 300
		c.clientOnly = true
		var rate float64
		for range steps {
			c.tenants[0] = constant(0)
			if c.rand.IntN(5) == 0 {
				c.tenants[0] = constant(0.1)
			}
			rate += c.run(qos.ReportInterval).mean[high] / steps
		}
		c.want("the rate", rate, 0.95*full, full+1)
	})
}

func TestAQueueThatOnlyClientsSeeIsCorrected(t *testing.T) {
	eachRate(t, func(c *cell) {
		c.clientOnly = true
		c.wanted[high] = 1.6 * knee
		c.run(5 * time.Second)
		c.want("the late share", c.run(time.Minute).late, 0, allowed)
	})
}

func TestTrainingIsNotSlowedForACheckpointThatHasJustEnded(t *testing.T) {
	c := New(0, []layout.Class{low, high})
	for step, written := range []int64{50 * mib, 50 * mib, 0} {
		loads := map[layout.Class]qos.Load{low: {Work: written, Busiest: written, Written: written}, high: {Work: full * mib, Busiest: full * mib}}
		ceilings := c.Report(time.Duration(step+1)*qos.ReportInterval, Report{Counts: []Count{{Requests: 400, Late: 10}}, Loads: loads})
		if written == 0 && (len(ceilings) != 1 || ceilings[0].Class != low) {
			t.Errorf("the ceilings are %+v, want one for checkpoints", ceilings)
		}
	}
}

// The right ceiling is about 1.25 times the floor, so the class passes close to the floor while requests are still late.
func TestAnObjectiveThatCanBeKeptNearTheFloorIsNotGivenUp(t *testing.T) {
	eachRate(t, func(c *cell) {
		c.clientOnly, c.requests = true, frequent
		c.wanted[high] = 2.2 * knee
		c.run(5 * time.Second)
		c.want("the late share", c.run(time.Minute).late, 0, allowed)
	})
}

// An exemption is based on two seconds. If those had few stalls, the class stays slow until a second
// exemption, so this test takes the median.
func TestAClassUsuallySpeedsUpSoonAfterStallsHavePutTheObjectiveOutOfReach(t *testing.T) {
	var rates []float64
	eachRate(t, func(c *cell) {
		run := func(steps int) (rate float64) {
			for range steps {
				c.tenants[0] = constant(0)
				if c.rand.IntN(3) == 0 {
					c.tenants[0] = constant(0.12)
				}
				rate += c.run(qos.ReportInterval).mean[high] / float64(steps)
			}
			return rate
		}
		for !c.OutOfReach() && c.now < time.Hour {
			run(1)
		}
		run(50)
		rates = append(rates, run(50))
	})
	slices.Sort(rates)
	if rates[len(rates)/2] < 0.7*full {
		t.Errorf("ten seconds after the verdict, the class gets %.0f of %g MiB/s", rates, full)
	}
}
