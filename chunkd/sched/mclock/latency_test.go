package mclock

import (
	"testing"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
	"strake/internal/skiptest"
)

// onePiece is how long the fake disk is busy with cheapQuantum bytes.
const onePiece = cheapQuantum * time.Second / (60 * mib)

// TestSmallReadsStayFastUnderAnyAggressor checks that a read waits for at most one large piece or two small ones,
// and that the aggressor keeps nine tenths of the device. An aggressor splits its requests by the core's quantum,
// as the shell does.
func TestSmallReadsStayFastUnderAnyAggressor(t *testing.T) {
	victim := func() *load {
		return &load{Key: flowOf(layout.ClassInference, 1), bytes: 4096, every: 7919 * time.Microsecond}
	}
	alone := victim()
	newDisk(t, Options{}, alone).run(10 * time.Second)
	for name, aggressor := range map[string]*load{
		"reads":                {Key: flowOf(layout.ClassTraining, 1), bytes: 256 << 10, pieces: true, depth: 64},
		"writes":               {Key: flowOf(layout.ClassCheckpoint, 2), bytes: 256 << 10, pieces: true, depth: 64, write: true},
		"small writes":         {Key: flowOf(layout.ClassCheckpoint, 2), bytes: 4096, depth: 64, write: true},
		"rebuild":              {Key: flowOf(layout.ClassBackground, 0), bytes: 256 << 10, pieces: true, depth: 8},
		"another of its class": {Key: flowOf(layout.ClassInference, 2), bytes: 4096, depth: 64},
	} {
		t.Run(name, func(t *testing.T) {
			l := victim()
			d := newDisk(t, Options{}, l, aggressor)
			d.warmed(3*time.Second, 20*time.Second)
			t.Logf("p99 %v, alone %v; aggressor %.1f MiB/s, %d ops/s in pieces of %d; width %d", l.quantile(.99), alone.quantile(.99),
				float64(aggressor.got)/20/mib, aggressor.ops/20, d.core.Quantum(aggressor.write), d.core.Stats().Width)
			most := 5 * alone.quantile(.99) / 2
			if aggressor.pieces {
				most = alone.quantile(.99) + onePiece
			}
			if l.quantile(.99) > most {
				t.Errorf("p99 %v, alone %v", l.quantile(.99), alone.quantile(.99))
			}
			if aggressor.busy < (20*time.Second-l.busy)*9/10 {
				t.Errorf("the aggressor had the device for %v of 20 s", aggressor.busy)
			}
		})
	}
}

// TestWidthFollowsTheDevice checks that one channel gets about two requests, that 32 channels get about 32, and
// that a fast enough device gets the maximum width.
func TestWidthFollowsTheDevice(t *testing.T) {
	for _, c := range []struct {
		name        string
		op, latency time.Duration
		channels    int
		least, most int
		throughput  float64 // the minimum fraction of the channels' capacity
	}{
		{"one channel", 250 * time.Microsecond, 100 * time.Microsecond, 1, 1, 5, 0.95},
		{"a cloud disk", 2 * ms, 0, 32, 30, 64, 0.95},
		{"flash", 80 * time.Microsecond, 0, 16, 60, 64, 0.99},
		{"a slow disk", 8 * ms, 0, 1, 1, 3, 0.95},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.channels > 1 {
				skiptest.Long(t, "a million requests")
			}
			l := &load{Key: flowOf(one, 1), bytes: 4096, depth: 256}
			d := newDisk(t, Options{}, l)
			d.op, d.rate, d.latency, d.channel = c.op, 1<<40, c.latency, make([]time.Duration, c.channels)
			d.warmed(2*time.Second, 3*time.Second)
			if w := d.core.Stats().Width; w < c.least || w > c.most {
				t.Errorf("width %d, want %d to %d", w, c.least, c.most)
			}
			if can := 3 / c.op.Seconds() * float64(c.channels); float64(l.ops) < c.throughput*can {
				t.Errorf("%d of %.0f operations", l.ops, can)
			}
		})
	}
}

// TestCostIsLearnt checks the cost model on devices that are far from the initial estimate.
func TestCostIsLearnt(t *testing.T) {
	for _, rate := range []int64{10 * mib, 100 * mib, 500 * mib} {
		if testing.Short() && rate > 100*mib {
			continue // many requests
		}
		a := &load{Key: flowOf(one, 1), bytes: 4096, depth: 32}
		b := &load{Key: flowOf(two, 1), bytes: 256 << 10, depth: 32}
		c := &load{Key: flowOf(three, 1), bytes: 64 << 10, depth: 32, write: true}
		d := newDisk(t, Options{}, a, b, c)
		d.rate, d.op = rate, time.Duration(16<<10*int64(time.Second)/rate)
		d.run(60 * time.Second)
		for _, l := range []*load{a, b, c} {
			within(t, l.String(), d.core.costs.of(l.write, l.bytes).Seconds(), d.cost(l.bytes).Seconds(), 0.15)
		}
	}
}

// TestQuantumFollowsTheTarget checks that pieces are large while no class has a target, and small while a class
// with a tight target is in use.
func TestQuantumFollowsTheTarget(t *testing.T) {
	bulk := &load{Key: flowOf(layout.ClassTraining, 1), bytes: 256 << 10, pieces: true, depth: 32}
	small := &load{Key: flowOf(layout.ClassInference, 1), bytes: 4096, every: 5 * ms, from: 5 * time.Second, until: 10 * time.Second}
	d := newDisk(t, Options{}, bulk, small)
	if d.core.Quantum(false) != MaxQuantum {
		t.Errorf("at first %d", d.core.Quantum(false))
	}
	d.run(5 * time.Second)
	before := d.core.Quantum(false)
	d.run(4 * time.Second)
	if during := d.core.Quantum(false); during != cheapQuantum || before <= during {
		t.Errorf("%d before inference, %d beside it", before, during)
	}
	d.run(inUse + 5*time.Second)
	if after := d.core.Quantum(false); after != before {
		t.Errorf("%d after inference, %d before", after, before)
	}
}

// TestATightTargetBuysLatencyWithSmallPieces checks that an operator with CPU time to spare can reduce latency by
// lowering the target.
func TestATightTargetBuysLatencyWithSmallPieces(t *testing.T) {
	bulk := &load{Key: flowOf(layout.ClassTraining, 1), bytes: 256 << 10, pieces: true, depth: 64}
	small := &load{Key: flowOf(layout.ClassInference, 1), bytes: 4096, every: 7919 * time.Microsecond}
	d := newDisk(t, Options{}, bulk, small)
	d.set(layout.ClassInference, qos.Params{Weight: 400, Target: 100 * time.Microsecond})
	d.warmed(3*time.Second, 10*time.Second)
	if n, p99 := d.core.Quantum(false), small.quantile(.99); n != 32<<10 || p99 > ms {
		t.Errorf("pieces of %d and a p99 of %v, want 32 KiB and at most 1 ms", n, p99)
	}
	t.Logf("p99 %v; the bulk reads get %.1f MiB/s", small.quantile(.99), float64(bulk.got)/10/mib)
}

// TestAStuckWriteDoesNotBlockSmallReads fills a width of one with a write that takes seconds. Reads of a class
// with a target overtake it, and other reads wait.
func TestAStuckWriteDoesNotBlockSmallReads(t *testing.T) {
	c := New(Options{MaxWidth: 1})
	now := time.Second
	enqueue := func(class layout.Class) *Request {
		r := &Request{Class: class, Bytes: 4096, Write: class == layout.ClassCheckpoint}
		if err := c.Enqueue(now, r); err != nil {
			t.Fatal(err)
		}
		return r
	}
	stuck := enqueue(layout.ClassCheckpoint)
	if r, _ := c.Next(now); r != stuck {
		t.Fatalf("first came %+v", r)
	}
	bulk, small := enqueue(layout.ClassTraining), enqueue(layout.ClassInference)
	if r, _ := c.Next(now); r != small {
		t.Fatalf("a lone read whose turn is next waits: second came %+v", r)
	}
	first, small := small, enqueue(layout.ClassInference)
	r, wait := c.Next(now)
	if r != nil || wait != qos.Defaults(layout.ClassInference).Target {
		t.Fatalf("third came %+v, wait %v", r, wait)
	}
	now += wait
	c.Done(now, first, wait)
	for range 3 { // one after another
		if r, _ = c.Next(now); r != small {
			t.Fatalf("beside the stuck one came %+v", r)
		}
		c.Done(now, small, ms)
		small = enqueue(layout.ClassInference)
	}
	for range 10 {
		enqueue(layout.ClassInference)
	}
	for n := 0; ; n++ {
		if r, _ = c.Next(now); r == nil && n == extraWidth {
			break
		} else if r == nil || r.Class != layout.ClassInference {
			t.Fatalf("%d beside the stuck one, then %+v", n, r)
		}
	}
	c.Done(now, stuck, time.Second)
	for r, _ = c.Next(now); r != bulk; r, _ = c.Next(now) {
		if r == nil {
			t.Fatal("the other never came")
		}
		c.Done(now, r, ms)
	}
	if err := c.Check(); err != nil {
		t.Error(err)
	}
}

// TestQuantaShrinkForASingleSequentialReader runs a scrub that reads one large piece at a time, so the device is
// never saturated and yields no cost samples. The pieces must still shrink once a class with a target is in use.
func TestQuantaShrinkForASingleSequentialReader(t *testing.T) {
	quick := &load{Key: flowOf(layout.ClassInference, 1), bytes: 4096, every: 4 * ms, from: time.Second}
	scrub := &load{Key: flowOf(layout.ClassBackground, 1), bytes: MaxQuantum, pieces: true, depth: 1}
	d := newDisk(t, Options{}, quick, scrub)
	d.run(time.Second)
	if n := d.core.Quantum(false); n != MaxQuantum {
		t.Fatalf("quanta of %d before anybody has a target", n)
	}
	d.run(500 * ms)
	d.reset()
	d.run(5 * time.Second)
	if n := d.core.Quantum(false); n != cheapQuantum {
		t.Errorf("quanta of %d on a disk of 60 MiB/s", n)
	}
	if p := quick.quantile(0.99); p > onePiece+d.op+d.latency {
		t.Errorf("p99 %v beside the scrub", p)
	}
}

// TestServiceRequestsDoNotActivateATarget checks that listing headers in the inference class leaves the write
// quantum large, on a device where a read of that class shrinks it.
func TestServiceRequestsDoNotActivateATarget(t *testing.T) {
	c, now := New(Options{}), time.Second
	c.costs = newCosts(Cost{WriteOp: float64(ms), WriteByte: 10})
	serve := func(r *Request) {
		if err := c.Enqueue(now, r); err != nil {
			t.Fatal(err)
		}
		if got, _ := c.Next(now); got != r {
			t.Fatalf("%+v is not served at once", r)
		}
		c.Done(now, r, ms)
	}
	serve(&Request{Class: layout.ClassInference, Bytes: 1 << 20, Service: true})
	if c.Quantum(true) != MaxWrite {
		t.Errorf("pieces of %d after a list of headers", c.Quantum(true))
	}
	serve(&Request{Class: layout.ClassInference, Bytes: 4096})
	if c.Quantum(true) != cheapQuantum {
		t.Errorf("pieces of %d after a read", c.Quantum(true))
	}
}

func TestACompletedExtraRequestDoesNotDelayOthers(t *testing.T) {
	c, now := New(Options{MaxWidth: 1}), time.Second
	offer := func(classes ...layout.Class) (*Request, time.Duration) {
		for _, class := range classes {
			if err := c.Enqueue(now, &Request{Class: class, Bytes: 4096}); err != nil {
				t.Fatal(err)
			}
		}
		return c.Next(now)
	}
	bulk, _ := offer(layout.ClassTraining)
	beside, _ := offer(layout.ClassInference)
	c.Done(now, bulk, ms)
	offer(layout.ClassTraining)
	c.Done(now, beside, ms)
	if _, wait := offer(layout.ClassInference, layout.ClassInference); wait != qos.Defaults(layout.ClassInference).Target {
		t.Errorf("two reads wait for %v, want their target", wait)
	}
}
