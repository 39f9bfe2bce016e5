package mclock

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
)

// These are administrator-defined classes, whose only default is a weight of 100.
const (
	one layout.Class = 16 + iota
	two
	three
	four
)

// TestReservationsAreMetAt90Percent reserves nine tenths of the device for three classes, in different amounts.
// They compete with a greedy class of far greater weight.
func TestReservationsAreMetAt90Percent(t *testing.T) {
	a := &load{Key: flowOf(one, 1), bytes: 4096, depth: 8}
	b := &load{Key: flowOf(two, 1), bytes: 4096, depth: 32, write: true}
	c := &load{Key: flowOf(three, 1), bytes: 4096, depth: 1}
	greedy := &load{Key: flowOf(four, 1), bytes: 4096, depth: 256}
	d := newDisk(t, Options{}, a, b, c, greedy).perOp(4000)
	d.set(one, qos.Params{Reservation: qos.Rate{Ops: 2000}, Weight: 1})
	d.set(two, qos.Params{Reservation: qos.Rate{Bytes: 1200 * 4096}, Weight: 1})
	d.set(three, qos.Params{Reservation: qos.Rate{Ops: 400}, Weight: 1})
	d.set(four, qos.Params{Weight: 1000})
	d.warmed(time.Second, 10*time.Second)
	for l, want := range map[*load]float64{a: 20000, b: 12000, c: 4000} {
		within(t, l.String(), float64(l.ops), want, 0.05)
	}
	within(t, "all", float64(a.ops+b.ops+c.ops+greedy.ops), 40000, 0.02)
}

// TestReservationOfBytesOnASlowDisk checks the same on a device where the request size affects the cost.
func TestReservationOfBytesOnASlowDisk(t *testing.T) {
	a := &load{Key: flowOf(one, 1), bytes: 256 << 10, depth: 16}
	b := &load{Key: flowOf(two, 1), bytes: 16 << 10, depth: 16}
	greedy := &load{Key: flowOf(four, 1), bytes: 256 << 10, depth: 64, write: true}
	d := newDisk(t, Options{}, a, b, greedy)
	d.set(one, qos.Params{Reservation: qos.Rate{Bytes: 36 * mib}, Weight: 1})
	d.set(two, qos.Params{Reservation: qos.Rate{Bytes: 18 * mib}, Weight: 1})
	d.set(four, qos.Params{Weight: 1000})
	d.warmed(2*time.Second, 20*time.Second)
	within(t, "36 MiB/s", float64(a.got), 36*20*mib, 0.05)
	within(t, "18 MiB/s", float64(b.got), 18*20*mib, 0.05)
}

func TestLimitsAreEnforced(t *testing.T) {
	for _, depth := range []int{1, 16} {
		bytes := &load{Key: flowOf(one, 1), bytes: 64 << 10, depth: depth}
		ops := &load{Key: flowOf(two, 1), bytes: 4096, depth: depth}
		both := &load{Key: flowOf(three, 1), bytes: 16 << 10, depth: depth} // the byte limit is the tighter one
		d := newDisk(t, Options{}, bytes, ops, both)
		d.set(one, qos.Params{Limit: qos.Rate{Bytes: 10 * mib}})
		d.set(two, qos.Params{Limit: qos.Rate{Ops: 500}, Reservation: qos.Rate{Ops: 100}})
		d.set(three, qos.Params{Limit: qos.Rate{Bytes: 4 * mib, Ops: 400}})
		d.warmed(time.Second, 5*time.Second)
		within(t, "10 MiB/s", float64(bytes.got), 5*10*mib, 0.03)
		within(t, "500 ops/s", float64(ops.ops), 5*500, 0.03)
		within(t, "4 MiB/s and 400 ops/s", float64(both.got), 5*4*mib, 0.03)
	}
}

// TestSavedBurstKeepsALimitWithinTolerance runs a flow at a tenth of its limit, and then at full demand.
func TestSavedBurstKeepsALimitWithinTolerance(t *testing.T) {
	modest := &load{Key: flowOf(one, 1), bytes: 4096, every: 20 * ms, until: window}
	greedy := &load{Key: flowOf(one, 1), bytes: 4096, depth: 64, from: window}
	d := newDisk(t, Options{}, modest, greedy)
	d.set(one, qos.Params{Limit: qos.Rate{Ops: 500}})
	d.warmed(window, window)
	within(t, "500 ops/s", float64(greedy.ops), 5000, 0.03)
}

// TestAShallowLoadGetsMostOfItsLimit runs 16 reads of 1 MiB, which often leave one of six devices without work.
// Without a burst allowance they would get three quarters of the limit.
func TestAShallowLoadGetsMostOfItsLimit(t *testing.T) {
	j := job{devices: 6, clients: 1, depth: 16, quanta: 4, rate: 90 * mib}
	got := newCell(j, newByDemand(t, j)).run(20 * window)
	t.Logf("%.2f of the limit; by delta and rho %.2f", got, newCell(j, newDMClock(j, 1)).run(20*window))
	if got < 0.83 || got > 1 {
		t.Errorf("%.3f of the limit, want 0.83 to 1", got)
	}
}

// TestTenantsDoNotShareALimit checks that the class's limit applies to each tenant separately.
func TestTenantsDoNotShareALimit(t *testing.T) {
	a := &load{Key: flowOf(one, 1), bytes: 4096, depth: 4}
	b := &load{Key: flowOf(one, 2), bytes: 4096, depth: 4}
	twin := &load{Key: flowOf(one, 2), bytes: 4096, depth: 64} // another connection of b
	d := newDisk(t, Options{}, a, b, twin)
	d.set(one, qos.Params{Limit: qos.Rate{Ops: 300}})
	d.warmed(time.Second, 5*time.Second)
	within(t, "tenant 1", float64(a.ops), 1500, 0.03)
	within(t, "tenant 2 on two connections", float64(b.ops+twin.ops), 1500, 0.03)
}

// TestSharesFollowWeights checks that device time is shared by weight for any mix of sizes, reads and writes, on
// devices with one channel and with several.
func TestSharesFollowWeights(t *testing.T) {
	for _, channels := range []int{1, 8} {
		a := &load{Key: flowOf(one, 1), bytes: 4096, depth: 64}
		b := &load{Key: flowOf(two, 1), bytes: 256 << 10, depth: 32}
		c := &load{Key: flowOf(three, 1), bytes: 64 << 10, depth: 32, write: true}
		d := newDisk(t, Options{}, a, b, c)
		d.channel = make([]time.Duration, channels)
		d.set(one, qos.Params{Weight: 100})
		d.set(two, qos.Params{Weight: 200})
		d.set(three, qos.Params{Weight: 300})
		d.warmed(15*time.Second, 10*time.Second)
		all := (a.busy + b.busy + c.busy).Seconds()
		within(t, "all", all, 10*float64(channels), 0.02)
		within(t, "weight 100", a.busy.Seconds(), all/6, 0.1)
		within(t, "weight 200", b.busy.Seconds(), all/3, 0.1)
		within(t, "weight 300", c.busy.Seconds(), all/2, 0.1)
		t.Logf("cost %+v, width %d", d.core.costs.linear(), d.core.width.now)
	}
}

// TestNoFlowStarves covers weight 1 against weight 10000, and a device whose reservations exceed its capacity.
func TestNoFlowStarves(t *testing.T) {
	small := &load{Key: flowOf(one, 1), bytes: 4096, depth: 4}
	large := &load{Key: flowOf(two, 1), bytes: 4096, depth: 512}
	d := newDisk(t, Options{}, small, large).perOp(4000)
	d.set(one, qos.Params{Weight: 1})
	d.set(two, qos.Params{Weight: qos.MaxWeight})
	d.run(10 * time.Second)
	if small.ops < 3 {
		t.Errorf("weight 1 of %d got %d requests of 40000", qos.MaxWeight, small.ops)
	}
	d.set(one, qos.Params{Weight: 100})
	d.set(two, qos.Params{Reservation: qos.Rate{Ops: 10000}})
	d.warmed(time.Second, 10*time.Second)
	within(t, "beside an impossible reservation", float64(small.ops), 2000, 0.1)
}

// TestReservationsShrinkInProportion covers a device that is slower than the sum of its reservations.
func TestReservationsShrinkInProportion(t *testing.T) {
	a := &load{Key: flowOf(one, 1), bytes: 4096, depth: 64}
	b := &load{Key: flowOf(two, 1), bytes: 4096, depth: 64}
	d := newDisk(t, Options{}, a, b).perOp(1000)
	d.set(one, qos.Params{Reservation: qos.Rate{Ops: 2000}})
	d.set(two, qos.Params{Reservation: qos.Rate{Ops: 1000}})
	d.warmed(time.Second, 10*time.Second)
	within(t, "all", float64(a.ops+b.ops), 10000, 0.02)
	within(t, "the smaller one", float64(b.ops), 10000./3, 0.2)
}

// TestIdleFlowsEarnNoCredit checks that a flow that was idle for ten seconds gets the limit, reservation and share
// of a new flow, and takes nothing from a flow that was busy.
func TestIdleFlowsEarnNoCredit(t *testing.T) {
	steady := &load{Key: flowOf(one, 1), bytes: 4096, depth: 64}
	limited := &load{Key: flowOf(two, 1), bytes: 4096, depth: 64, from: 10 * time.Second}
	reserved := &load{Key: flowOf(three, 1), bytes: 4096, depth: 64, from: 10 * time.Second}
	weighed := &load{Key: flowOf(four, 1), bytes: 4096, depth: 64, from: 10 * time.Second}
	d := newDisk(t, Options{}, steady, limited, reserved, weighed).perOp(4000)
	d.set(two, qos.Params{Limit: qos.Rate{Ops: 400}, Weight: 1000})
	d.set(three, qos.Params{Reservation: qos.Rate{Ops: 400}, Weight: 1})
	d.warmed(10*time.Second, time.Second)
	within(t, "limit", float64(limited.ops), 400, 0.03)
	within(t, "reservation", float64(reserved.ops), 400, 0.05)
	within(t, "weight", float64(weighed.ops), 1600, 0.05)
	within(t, "steady", float64(steady.ops), 1600, 0.05)
}

// TestUsingAnIdleDeviceIncursNoDebt checks that a flow that had the device to itself is not penalized later.
func TestUsingAnIdleDeviceIncursNoDebt(t *testing.T) {
	a := &load{Key: flowOf(one, 1), bytes: 4096, depth: 64}
	b := &load{Key: flowOf(two, 1), bytes: 4096, depth: 64, from: 10 * time.Second}
	d := newDisk(t, Options{}, a, b).perOp(4000)
	d.warmed(10*time.Second, time.Second)
	within(t, "the first", float64(a.ops), 2000, 0.03)
	within(t, "the second", float64(b.ops), 2000, 0.03)
}

// TestParametersChangeWhileWorkIsQueued checks that new parameters apply to a flow with a backlog.
func TestParametersChangeWhileWorkIsQueued(t *testing.T) {
	a := &load{Key: flowOf(one, 1), bytes: 4096, depth: 64}
	b := &load{Key: flowOf(one, 2), bytes: 4096, depth: 64}
	d := newDisk(t, Options{}, a, b).perOp(4000)
	d.warmed(time.Second, time.Second)
	within(t, "equal", float64(a.ops), 2000, 0.03)
	d.set(one, qos.Params{Limit: qos.Rate{Ops: 100}})
	d.warmed(100*ms, time.Second)
	within(t, "limited", float64(a.ops+b.ops), 200, 0.05)
	if err := d.core.SetFlow(d.now, b.Key, qos.Params{Weight: 300}); err != nil {
		t.Fatal(err)
	}
	d.set(one, qos.Params{})
	d.warmed(0, time.Second)
	within(t, "weight 300 beside 100", float64(b.ops), 3000, 0.03)
	d.core.ResetFlow(d.now, b.Key)
	d.warmed(0, time.Second)
	within(t, "equal again", float64(b.ops), 2000, 0.03)
}

// TestAChangingLimitIsEnforced varies a limit, as a device's share of a cell-wide limit varies with demand.
func TestAChangingLimitIsEnforced(t *testing.T) {
	a := &load{Key: flowOf(one, 1), bytes: 256 << 10, depth: 16}
	d := newDisk(t, Options{}, a)
	want := int64(0)
	for i := range 200 {
		limit := int64(1+i%2) * mib
		d.set(one, qos.Params{Limit: qos.Rate{Bytes: limit}, Reservation: qos.Rate{Bytes: limit / 2}})
		d.run(100 * ms)
		want += limit / 10
	}
	within(t, "1 and 2 MiB/s by turns", float64(a.got), float64(want), 0.03)
	d.set(one, qos.Params{})
	a.got = 0
	d.run(time.Second)
	if a.got < 50*mib {
		t.Errorf("%d bytes in a second without a limit", a.got)
	}
}

// TestRandomMixes draws random sizes, directions, weights and limits, and reservations of up to four fifths of the
// device's time. Every reservation must be met, every limit must hold, and no flow may starve.
func TestRandomMixes(t *testing.T) {
	for seed := range uint64(40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { randomMix(t, rand.New(rand.NewPCG(seed, 1))) })
	}
}

func randomMix(t *testing.T, rnd *rand.Rand) {
	const seconds = 10
	var loads []*load
	n := 2 + rnd.IntN(4)
	for i := range n {
		loads = append(loads, &load{Key: flowOf(layout.Class(20+i), 1), write: rnd.IntN(2) == 0, bytes: 4096 << (2 * rnd.IntN(4)), depth: 8 + rnd.IntN(56)})
	}
	d := newDisk(t, Options{}, loads...)
	left := 0.8
	params := make([]qos.Params, n)
	for i, l := range loads {
		p := qos.Params{Weight: 1 + rnd.IntN(1000)}
		if share := left * rnd.Float64(); rnd.IntN(2) == 0 && share > 0.05 {
			left -= share
			p.Reservation.Ops = int64(share * float64(time.Second) / float64(d.cost(l.bytes)))
		}
		if rnd.IntN(2) == 0 {
			p.Limit.Ops = max(20, 1+p.Reservation.Ops+rnd.Int64N(1000))
		}
		params[i] = p
		d.set(l.Class, p)
	}
	d.warmed(3*time.Second, seconds*time.Second)
	for i, l := range loads {
		p, rate := params[i], float64(l.ops)/seconds
		if rate < 0.95*float64(p.Reservation.Ops) {
			t.Errorf("%v, %d bytes, of %+v: %.0f a second, %d are reserved", l, l.bytes, params, rate, p.Reservation.Ops)
		}
		if p.Limit.Ops > 0 && rate > 1.03*float64(p.Limit.Ops) {
			t.Errorf("%v, %d bytes, of %+v: %.0f a second, the limit is %d", l, l.bytes, params, rate, p.Limit.Ops)
		}
		if l.ops == 0 {
			t.Errorf("%v, %d bytes, of %+v: it starves", l, l.bytes, params)
		}
	}
}

// Each load has 8 reads in flight on six devices, so it often has nothing queued at one.
func TestShallowLoadsGetTheirWeights(t *testing.T) {
	var cores [6]*Core
	for i := range cores {
		cores[i] = New(Options{MaxWidth: 1})
	}
	random, served := rand.New(rand.NewPCG(1, 1)), map[layout.Class]float64{}
	var ready []*Request
	for range 8 {
		ready = append(ready, &Request{Class: layout.ClassTraining, Bytes: MaxQuantum}, &Request{Class: layout.ClassCheckpoint, Bytes: MaxQuantum})
	}
	for now := time.Duration(0); now < time.Minute; now += step {
		for _, r := range ready {
			if err := cores[random.IntN(len(cores))].Enqueue(now, r); err != nil {
				t.Fatal(err)
			}
		}
		ready = nil
		for _, c := range cores {
			if r, _ := c.Next(now); r != nil {
				c.Next(now)
				c.Done(now+step, r, step)
				ready = append(ready, r)
				served[r.Class]++
			}
		}
	}
	within(t, "the ratio of weights 2:1", served[layout.ClassTraining]/served[layout.ClassCheckpoint], 2, 0.1)
}

// The leader raises a limit's shares while a flow waits for them, and must not do so for a ceiling.
func TestACeilingWaitDoesNotCountAsALimitWait(t *testing.T) {
	for ceiling, want := range map[int64]bool{0: true, 4 * mib: false} {
		d := newDisk(t, Options{}, &load{Key: flowOf(one, 1), bytes: 256 << 10, depth: 4, write: true})
		d.set(one, qos.Params{Limit: qos.Rate{Bytes: 16 * mib}})
		d.core.SetCeiling(d.now, one, ceiling)
		d.warmed(time.Second, time.Second)
		if f := d.core.Stats().Flows[0]; f.Throttled == 0 || (f.LimitWaits > 1) != want || d.core.WritesSlowed(d.now) == want {
			t.Errorf("ceiling %d: throttled for %v, %d waits for the limit, writes slowed: %v", ceiling, f.Throttled, f.LimitWaits, d.core.WritesSlowed(d.now))
		}
	}
}
