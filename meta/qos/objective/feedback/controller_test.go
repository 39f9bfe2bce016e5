package feedback

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
)

const (
	mib      = 1 << 20
	servers  = 6
	low      = layout.ClassCheckpoint
	high     = layout.ClassTraining
	full     = 300.0 // MiB/s that a class wants of a server
	knee     = 60.0  // MiB/s on a server at which 1 % of the requests are late
	sparse   = 8     // requests in a report: 240 a second in the cell
	frequent = 400
)

// crowded is the share of late requests beside so much bulk work.
func crowded(bulk float64) float64 { return min(0.5, allowed*math.Pow(bulk/knee, 2.5)) }

// cell is a model of servers that report in turn, and apply the ceilings of each reply.
type cell struct {
	*Controller
	t        *testing.T
	rand     *rand.Rand
	now      time.Duration
	ceilings [servers][]Ceiling

	requests   int // of each tenant in a report
	wanted     map[layout.Class]float64
	tenants    []func(bulk float64) float64
	clientOnly bool // only clients see that requests are late; otherwise only servers, as with old clients
	spared     int  // so many servers are never late
}

func eachRate(t *testing.T, test func(c *cell)) {
	for _, requests := range []int{sparse, frequent} {
		for seed := range uint64(5) {
			test(&cell{Controller: New(0, []layout.Class{low, high}), t: t, rand: rand.New(rand.NewPCG(seed, 0)), requests: requests,
				wanted: map[layout.Class]float64{high: full}, tenants: []func(float64) float64{crowded}})
		}
	}
}

// outcome is the first tenant's share of late requests, and rates on the last server.
type outcome struct {
	late        float64
	mean, least map[layout.Class]float64
}

func (c *cell) run(d time.Duration) outcome {
	o, rounds := outcome{mean: map[layout.Class]float64{}, least: map[layout.Class]float64{}}, int(d/qos.ReportInterval)
	for n := range rounds * servers {
		c.now += qos.ReportInterval/servers + time.Microsecond
		r, bulk := c.report(n % servers)
		c.ceilings[n%servers] = c.Report(c.now, r)
		o.late += c.tenants[0](bulk) / float64(rounds*servers)
		for class, l := range r.Loads {
			if rate := float64(l.Work) / mib; n%servers == servers-1 {
				o.mean[class], o.least[class] = o.mean[class]+rate/float64(rounds), min(cmp.Or(o.least[class], rate), rate)
			}
		}
	}
	return o
}

func (c *cell) report(server int) (r Report, bulk float64) {
	r = Report{Server: layout.ServerID(server), Loads: map[layout.Class]qos.Load{}, Ceilings: c.ceilings[server]}
	for class, wanted := range c.wanted {
		l := qos.Load{Work: int64(wanted * mib)}
		for _, ceiling := range r.Ceilings {
			if ceiling.Class == class && ceiling.Work < l.Work {
				l.Work, l.Throttled = ceiling.Work, true
			}
		}
		l.Busiest = l.Work
		if class == low {
			l.Written = l.Work
		}
		r.Loads[class], bulk = l, bulk+float64(l.Work)/mib
	}
	for id, share := range c.tenants {
		n, late := Count{Tenant: layout.TenantID(id), Requests: int64(c.requests)}, share(bulk)
		for range c.requests {
			if c.rand.Float64() < late && server >= c.spared {
				n.Late++
			}
		}
		if c.clientOnly {
			n.Late, n.ClientLate = 0, n.Late
		}
		r.Counts = append(r.Counts, n)
	}
	return r, bulk
}

func (c *cell) want(what string, got, least, most float64) {
	c.t.Helper()
	if got < least || got > most {
		c.t.Errorf("with %d requests in a report, %s is %.4f, want %g to %g", c.requests, what, got, least, most)
	}
}

func constant(share float64) func(float64) float64 { return func(float64) float64 { return share } }

func TestAStepSettlesWithinThreeSecondsAndDoesNotOscillate(t *testing.T) {
	eachRate(t, func(c *cell) {
		c.run(3 * time.Second)
		c.want("the late share", c.run(10*time.Second).late, 0, allowed)
		o := c.run(time.Minute)
		c.want("the later late share", o.late, 0, allowed)
		c.want("the rate", o.mean[high], 0.6*knee, knee)
		c.want("the lowest rate", o.least[high], 0.4*o.mean[high], knee)
	})
}

func TestAnObjectiveThatIsKeptSlowsNothing(t *testing.T) {
	eachRate(t, func(c *cell) {
		c.tenants[0] = constant(0.002)
		c.want("the rate", c.run(time.Minute).mean[high], 0.98*full, full+1)
	})
}

func TestBandwidthReturnsOnceTheObjectiveIsKept(t *testing.T) {
	eachRate(t, func(c *cell) {
		c.run(10 * time.Second)
		c.tenants[0] = constant(0)
		c.run(10 * time.Second)
		c.want("the rate", c.run(time.Second).least[high], full, full)
		c.want("the number of slowed classes", float64(len(c.Status(c.now).Slowed)), 0, 0)
	})
}

func TestTheLowestClassIsSlowedFirstAndDoesNotStarve(t *testing.T) {
	eachRate(t, func(c *cell) {
		c.wanted = map[layout.Class]float64{low: full, high: knee / 4}
		c.run(10 * time.Second)
		c.want("the higher class's rate", c.run(30 * time.Second).mean[high], 0.95*knee/4, knee)
		c.wanted[high] = full
		c.run(3 * time.Second)
		o := c.run(30 * time.Second)
		c.want("the late share", o.late, 0, allowed)
		c.want("the lower class's rate", o.least[low], full/qos.MaxSlowdown, 2*full/qos.MaxSlowdown)
	})
}

func TestTheNextBurstStartsAtASafeRate(t *testing.T) {
	eachRate(t, func(c *cell) {
		c.run(20 * time.Second)
		for _, pause := range []time.Duration{0, 6 * time.Hour} {
			c.wanted[high] = 0
			c.run(10 * time.Second)
			c.now += pause
			c.run(10 * time.Second)
			c.wanted[high] = full
			o := c.run(3 * time.Second)
			c.want("the late share", o.late, 0, 1.2*allowed)
			c.want("the rate", o.mean[high], 0.5*knee, 1.1*knee)
		}
		c.wanted[high] = 0
		c.run(time.Second)
		c.now += retention
		c.run(time.Second)
		c.want("the number of ceilings after a day", float64(len(c.ceilings[0])), 0, 0)
	})
}

func TestAClassThatIsTooSmallToBeTheCauseIsNotSlowed(t *testing.T) {
	eachRate(t, func(c *cell) {
		const little = full / 50
		c.tenants[0] = func(bulk float64) float64 { return crowded(bulk / 8) }
		c.wanted = map[layout.Class]float64{low: little, high: 4 * full}
		c.want("the small class's lowest rate", c.run(30 * time.Second).least[low], little, little)
	})
}

func TestACeilingThatIsFarTooLowRecoversInSeconds(t *testing.T) {
	eachRate(t, func(c *cell) {
		c.tenants[0] = func(bulk float64) float64 { return crowded(4 * bulk) }
		c.run(20 * time.Second)
		c.tenants[0] = constant(0)
		c.run(7 * time.Second)
		c.want("the rate", c.run(time.Second).least[high], full, full)
	})
}

func TestATrickleOfTimelyRequestsDoesNotHoldACeilingDown(t *testing.T) {
	eachRate(t, func(c *cell) {
		c.run(20 * time.Second)
		c.requests = 0
		c.run(40 * time.Second)
		c.want("the rate", c.run(time.Second).least[high], full, full)
	})
}

// The servers report at different times, so one stall of the whole machine shows in two steps.
func TestStallsOfTheMachineDoNotDriveACeilingDown(t *testing.T) {
	c, ceiling := New(0, []layout.Class{high}), int64(full*mib)
	for step := 1; step <= 300; step++ {
		count := Count{Requests: 100}
		if step <= 3 || step%9 < 2 { // a real miss at first, and then stalls that make 0.7% of the requests late
			count.Late = 3
		}
		loads := map[layout.Class]qos.Load{high: {Work: ceiling, Busiest: ceiling, Throttled: true}}
		ceiling = full * mib
		for _, given := range c.Report(time.Duration(step)*qos.ReportInterval, Report{Counts: []Count{count}, Loads: loads}) {
			ceiling = min(ceiling, given.Work)
		}
		if ceiling < full*mib/3 {
			t.Fatalf("after %d steps, the class is down to %d of %g MiB/s", step, ceiling/mib, full)
		}
	}
}

func TestOneStallCostsLittle(t *testing.T) {
	eachRate(t, func(c *cell) {
		c.tenants[0] = constant(0)
		c.run(time.Second)
		c.tenants[0] = constant(1)
		c.run(qos.ReportInterval)
		c.tenants[0] = constant(0)
		c.want("the rate", c.run(20 * time.Second).mean[high], 0.85*full, full+1)
	})
}

func TestAFewLateRequestsInTwoStepsCostLittle(t *testing.T) {
	c, now, ceiling := New(0, []layout.Class{high}), time.Duration(0), int64(full*mib)
	step := func(late int64) {
		now += qos.ReportInterval
		load := qos.Load{Work: ceiling, Busiest: ceiling, Throttled: true}
		for _, given := range c.Report(now, Report{Counts: []Count{{Requests: 50, Late: late}}, Loads: map[layout.Class]qos.Load{high: load}}) {
			ceiling = given.Work
		}
	}
	for _, late := range []int64{0, 20, 0, 0, 0, 0} {
		step(late)
	}
	if ceiling != full*mib {
		t.Fatalf("one stall has slowed the class to %d MiB/s", ceiling/mib)
	}
	for _, late := range []int64{2, 2, 2, 0} {
		step(late)
	}
	if ceiling == full*mib || ceiling < 0.7*full*mib {
		t.Errorf("six late requests leave %d of %g MiB/s", ceiling/mib, full)
	}
}

func TestANewLeaderContinuesFromTheServersCeilings(t *testing.T) {
	eachRate(t, func(c *cell) {
		c.run(20 * time.Second)
		c.Controller = New(c.now, []layout.Class{low, high})
		c.want("the late share", c.run(5*time.Second).late, 0, allowed)
		c.want("the earlier rate", float64(c.Status(c.now).Slowed[0].Before)/mib, 3*full, servers*full)
	})
}

func TestAnObjectiveOutOfReachIsGivenUp(t *testing.T) {
	for _, share := range []float64{1, 0.04} {
		eachRate(t, func(c *cell) {
			c.tenants[0] = constant(share)
			if c.run(20 * time.Second); !c.Status(c.now).OutOfReach {
				t.Errorf("a late share of %g is not out of reach", share)
			}
			c.want("the rate", c.run(10 * time.Minute).mean[high], 0.85*full, full+1)
			c.tenants[0] = constant(0)
			c.run(5 * time.Second)
			c.tenants[0] = crowded
			c.run(3 * time.Second)
			c.want("the late share once it is in reach again", c.run(10*time.Second).late, 0, allowed)
		})
	}
}

// Deleting a checkpoint can make requests late for some seconds, however slow the next one is.
func TestADisturbanceOfSecondsDoesNotEndTheProtectionForAMinute(t *testing.T) {
	eachRate(t, func(c *cell) {
		c.wanted[high] = 1
		c.run(10 * time.Second)
		c.wanted[high] = full
		c.run(10 * time.Second)
		c.tenants[0] = constant(0.2)
		for range 50 {
			if !c.OutOfReach() {
				c.run(qos.ReportInterval)
			}
		}
		c.tenants[0] = crowded
		c.run(8 * time.Second)
		c.want("the late share", c.run(20*time.Second).late, 0, allowed)
	})
}

func TestATenantThatIsAlwaysLateDoesNotEndTheProtectionOfOthers(t *testing.T) {
	eachRate(t, func(c *cell) {
		c.tenants = append(c.tenants, constant(1))
		c.run(15 * time.Second)
		o := c.run(40 * time.Second)
		c.want("the other tenant's late share", o.late, 0, allowed)
		c.want("the rate", o.mean[high], 0.6*knee, knee)
	})
}

func TestReportsOfClientsAloneCannotStallTheCell(t *testing.T) {
	eachRate(t, func(c *cell) {
		c.clientOnly = true
		c.tenants[0] = func(bulk float64) float64 { return bulk / full }
		c.want("the lowest rate", c.run(time.Minute).least[high], full/qos.MaxUnconfirmedSlowdown, full/2)
	})
}

func TestOnlyTheServersInvolvedAreSlowed(t *testing.T) {
	eachRate(t, func(c *cell) {
		c.spared = 2
		c.run(10 * time.Second)
		c.want("the number of ceilings on a server that is on time", float64(len(c.ceilings[0])), 0, 0)
		c.want("the number of servers", float64(c.Status(c.now).Servers), servers-2, servers-2)
	})
}

func TestTrainingIsNotSlowedBetweenCheckpointsWhileTheObjectiveIsKept(t *testing.T) {
	eachRate(t, func(c *cell) {
		c.tenants[0] = func(bulk float64) float64 { return 0.003 + crowded(bulk-full) }
		c.wanted[low] = full
		c.run(10 * time.Second)
		c.wanted[low] = 0
		c.want("the rate", c.run(30 * time.Second).mean[high], 0.98*full, full+1)
	})
}

// Writes that were admitted before a cut go on delaying reads for a while, and a byte of them does more harm than a byte read.
func TestTrainingIsNotSlowedForACheckpointThatHasNotSlowedDownYet(t *testing.T) {
	for _, lag := range []int{1, 3, 5} { // reports
		c, now := New(0, []layout.Class{low, high}), time.Duration(0)
		writes := slices.Repeat([]int64{90 * mib}, lag)
		for step := range 100 {
			now += qos.ReportInterval
			n, written := Count{Requests: 50}, writes[step]
			if written > 8*mib {
				n.Late = 6
			}
			loads := map[layout.Class]qos.Load{low: {Work: written, Busiest: written, Throttled: step >= lag, Written: written}, high: {Work: 250 * mib, Busiest: 250 * mib}}
			allowed := int64(90 * mib)
			for _, ceiling := range c.Report(now, Report{Counts: []Count{n}, Loads: loads}) {
				if ceiling.Class == high {
					t.Fatalf("lag %d: training was slowed after %v, with checkpoints at %d MiB/s", lag, now, written/mib)
				}
				allowed = min(allowed, ceiling.Work)
			}
			writes = append(writes, allowed)
		}
	}
}

func TestAMildMissThatTheLoadCausesIsCorrected(t *testing.T) {
	eachRate(t, func(c *cell) {
		c.wanted[high] = 1.4 * knee
		c.run(20 * time.Second)
		c.want("the late share", c.run(10*time.Minute).late, 0, allowed)
	})
}

// On a busy machine, nearly 1% of the requests can be late at any rate. Slowing must not creep down to the floor for those.
func TestSlowingThatDoesNotHelpIsUndone(t *testing.T) {
	for _, share := range []float64{0.007, 0.009} {
		eachRate(t, func(c *cell) {
			c.tenants[0] = constant(share)
			c.want(fmt.Sprint("the rate at first, with a late share of ", share), c.run(30 * time.Second).mean[high], 0.6*full, full+1)
			c.want(fmt.Sprint("the rate, with a late share of ", share), c.run(10 * time.Minute).mean[high], 0.8*full, full+1)
			c.tenants[0] = crowded
			c.run(3 * time.Second)
			c.want("the late share once the load is the cause", c.run(20*time.Second).late, 0, 2*allowed)
		})
	}
}
