package govern

import (
	"testing"
	"time"

	"strake/internal/layout"
	"strake/internal/space/backpressure"
	"strake/internal/space/fit"
)

const mib = 1 << 20

var (
	twoPlusOne = layout.Geometry{K: 2, M: 1}
	volume     = Volume{ID: 1, Epoch: 1, Tenant: "acme", Geometry: twoPlusOne}
	start      = time.Unix(1, 0)
)

// tierOf returns a tier of servers of 1000 MiB, each with so many MiB free for data.
func tierOf(free ...int64) *Tier {
	t := &Tier{Servers: len(free)}
	for i, n := range free {
		t.Cell.Devices = append(t.Cell.Devices, fit.Device{Server: layout.ServerID(i + 1), Total: 1000 * mib, Used: uint64(950-n) * mib, Free: n * mib})
	}
	return t
}

// answer gives a Core a report, and returns the answer with the limits that it is based on.
func answer(c *Core, now time.Time, tier *Tier, r backpressure.Report) (backpressure.Answer, *Limits) {
	r.DataShards = tier.Cell.Geometry(twoPlusOne).K
	c.Record(now, volume.ID, volume.Epoch, ScopesOf(volume.Tier, volume.Tenant), r)
	limits := LimitsOf(volume, tier, nil)
	a, _ := c.Answer(now, limits)
	return a, limits
}

func TestOneEmptyServerDoesNotHideThatTheOthersAreFull(t *testing.T) {
	tier := tierOf(10, 10, 900)
	tier.Pool = Pool{Garbage: 500 * mib, Reclaimable: 500 * mib, Largest: 500 * mib}
	a, _ := answer(New(), start, tier, backpressure.Report{Garbage: 500 * mib, Reclaimable: 500 * mib})
	if a.Room/mib > 30 || a.Level() != backpressure.Urgent || a.Unpaced {
		t.Errorf("got %+v, want 30 MiB of room and a paced collection", a)
	}
}

func TestASmallServerThatIsFullOfLiveDataMakesNoShortage(t *testing.T) {
	tier := tierOf(500, 500, 0)
	tier.Cell.Devices[2].Total, tier.Cell.Devices[2].Used = 100*mib, 95*mib
	if a, _ := answer(New(), start, tier, backpressure.Report{}); a.Level() != backpressure.Ample {
		t.Errorf("got %+v, although narrow segments have ample room", a)
	}
}

func TestAReservationIsKeptOnEveryServerThatItNeeds(t *testing.T) {
	tier := tierOf(100, 100, 900)
	tier.Pool.Reserved, tier.Cell.Promised = 240*mib, []fit.Load{{Geometry: twoPlusOne, Bytes: 240 * mib}}
	if grant := New().Grant(start, LimitsOf(volume, tier, nil)); grant.Bytes > 60*mib || grant.Bytes < 59*mib {
		t.Errorf("another volume may take %d MiB, want 60", grant.Bytes/mib)
	}
}

func TestTooFewServersAreNoLackOfSpace(t *testing.T) {
	tier := tierOf(500)
	tier.Servers, tier.Down = 3, 2000*mib
	if l := LimitsOf(volume, tier, nil).Tightest(); l.Level() != backpressure.Ample || l.Refuses(twoPlusOne) {
		t.Errorf("got %+v", l)
	}
}

func TestNarrowSegmentsStayAboveTheRebuildFloorWhileAServerIsDown(t *testing.T) {
	tier := tierOf(0, 0)
	tier.Servers, tier.Down = 3, 1000*mib
	grant := New().Grant(start, LimitsOf(volume, tier, nil))
	for _, purpose := range []layout.Purpose{layout.ForData, layout.ForUpkeep, layout.ForNeed} {
		for _, a := range grant.Attempts(purpose, 1) {
			if a.LeastK == 1 && (a.Permille < backpressure.RebuildFloor.Permille || grant.Enforced(purpose, a, 1) == layout.ForNeed) {
				t.Errorf("purpose %d gets %+v", purpose, a)
			}
		}
	}
}

func TestAStuckWriterWaitsForAServerOnlyIfItsDataFitsThen(t *testing.T) {
	for stored, wantWait := range map[int64]bool{2400 * mib: true, 2850 * mib: false} {
		c, tier := New(), tierOf(0, 0)
		tier.Servers, tier.Down = 3, 1000*mib
		var wait bool
		for _, now := range []time.Time{start, start.Add(statsLag)} {
			_, limits := answer(c, now, tier, backpressure.Report{Waiting: true})
			wait, _ = c.KeepsWaiting(now, limits, stored, nil)
		}
		if wait != wantWait {
			t.Errorf("with %d MiB stored in 3000, waiting is %t", stored/mib, wait)
		}
	}
}

func TestAShortageWaitsOnlyForALimitedTimeForAWriterThatSendsNoReports(t *testing.T) {
	c, old := New(), []Writer{{Volume: 2, Epoch: 1}}
	now := start
	for wait := true; wait && now.Sub(start) < time.Minute; now = now.Add(time.Second) {
		_, limits := answer(c, now, tierOf(0, 0, 0), backpressure.Report{Waiting: true})
		wait, _ = c.KeepsWaiting(now, limits, 0, old)
	}
	if waited := now.Sub(start); waited < reportTimeout+statsLag || waited > reportTimeout+statsLag+2*time.Second {
		t.Errorf("the write waited for %v", waited)
	}
}

func TestAWriteWaitsForAcceptedWorkOnlyWhileThatProceeds(t *testing.T) {
	c, tier := New(), tierOf(100, 100, 100)
	tier.Work = &Work{Takes: []int64{100 * mib, 100 * mib, 100 * mib}}
	for _, step := range []struct {
		seconds time.Duration
		left    uint64
		waits   bool
	}{{0, 300, true}, {15, 300, false}, {20, 200, true}, {70, 250, true}, {85, 200, false}} {
		now := start.Add(step.seconds * time.Second)
		c.SawWork(now, volume.Tier, Progress{Left: step.left})
		if a, _ := answer(c, now, tier, backpressure.Report{Waiting: true}); a.Reclaiming != step.waits {
			t.Errorf("%+v: got %+v", step, a)
		}
	}
}

func TestAnIndexHasRoomThatNoRebuildTakes(t *testing.T) {
	index := volume
	index.Index = true
	tier := tierOf(-23, -23, -23) // as rebuilds leave it
	limits := LimitsOf(index, tier, nil)
	grant := New().Grant(start, limits)
	attempts := grant.Attempts(layout.ForData, 2)
	last := attempts[len(attempts)-1]
	if grant.LimitedBy != nil || last.Permille >= backpressure.RebuildFloor.Permille || grant.Enforced(layout.ForData, last, 1) == layout.ForNeed {
		t.Errorf("limited by %+v, and the last attempt is %+v", grant.LimitedBy, last)
	}
}
