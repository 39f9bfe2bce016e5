package inprocess

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"strake/client"
	"strake/internal/vfs"
	"strake/internal/vfs/memfs"
)

func changeClass(t *testing.T, cell *client.Cell, name string, change func(*client.Class)) {
	t.Helper()
	class := got[client.Class](t)(cell.Class(t.Context(), name))
	change(&class)
	succeeds(t, errOf(cell.SetClass(t.Context(), class)))
}

// sharedBus is the device of emulatedReads for a whole cell. A read is slow while the cell does more
// than busRate of them, which no single scheduler can see.
type sharedBus struct {
	vfs.File
	roomy atomic.Bool // no read is slow
	mu    sync.Mutex
	reads []time.Time // in the last tenth of a second
}

const busRate = 450

func (b *sharedBus) ReadAt(p []byte, _ int64) (int, error) {
	b.mu.Lock()
	for b.reads = append(b.reads, time.Now()); time.Since(b.reads[0]) > time.Second/10; {
		b.reads = b.reads[1:]
	}
	took := time.Millisecond
	if len(b.reads) > busRate/10 && !b.roomy.Load() {
		took *= 4
	}
	b.mu.Unlock()
	time.Sleep(took)
	return len(p), nil
}

// filled returns a closed 2+1 volume of jobVolume bytes.
func filled(t *testing.T, cell *client.Cell, name string) string {
	create(t, cell, name, jobVolume, 2, 1)
	v := open(t, cell, name, writing)
	write(t, v, pattern(1, jobVolume), 0)
	closed(t, v)
	return name
}

// readUntil reads pieces in the background, from the offsets that next returns. The function that it
// returns measures the bytes a second.
func readUntil(ctx context.Context, group *sync.WaitGroup, v *client.Volume, depth int, next func(n int64) int64) func(time.Duration) float64 {
	var reads atomic.Int64
	for range depth {
		group.Go(func() {
			for p, err := make([]byte, jobPiece), error(nil); err == nil && ctx.Err() == nil; {
				_, err = v.ReadAtContext(ctx, p, next(reads.Add(1))%jobVolume)
			}
		})
	}
	return func(d time.Duration) float64 {
		before := reads.Load()
		time.Sleep(d)
		return float64(reads.Load()-before) * jobPiece / d.Seconds()
	}
}

func startOnBus(t *testing.T) *Cell { return startOn(t, &sharedBus{}) }

func startOn(t *testing.T, bus *sharedBus) *Cell {
	return start(t, Options{Chunkds: 3, Direct: true, Disk: func(int) (vfs.FS, error) { return emulatedReads{memfs.New(memfs.Options{}), bus}, nil }})
}

// gaugeOf returns the first series of a metric.
func gaugeOf(t *testing.T, m *Meta, name string) float64 {
	registry := prometheus.NewRegistry()
	registry.MustRegister(m.server.Figures())
	for _, family := range sure(registry.Gather()) {
		if family.GetName() == name {
			return family.Metric[0].GetGauge().GetValue()
		}
	}
	t.Fatalf("there is no metric %s", name)
	return 0
}

// lateReads makes about a hundred small reads a second, and counts those that miss an objective.
func lateReads(t *testing.T, v *client.Volume, reads int64, objective time.Duration) (late int) {
	for n := range reads {
		began := time.Now()
		succeeds(t, errOf(v.ReadAt(make([]byte, 16<<10), n*37*jobPiece%jobVolume)))
		if time.Since(began) > objective {
			late++
		}
		time.Sleep(8 * time.Millisecond)
	}
	return late
}

func TestAnEnforcedObjectiveSlowsTrainingWhileInferenceRuns(t *testing.T) {
	long(t)
	bubble(t, func(t *testing.T) {
		const objective = 3 * time.Millisecond
		c := startOnBus(t)
		cell := c.Dial()
		name := filled(t, cell, "v")
		inference := open(t, cell, name, client.OpenOptions{Class: "inference"})
		lateOf := func(reads int64) int { return lateReads(t, inference, reads, objective) }
		changeClass(t, cell, "inference", func(c *client.Class) { c.SLO, c.Enforce = objective, true })
		time.Sleep(slow * time.Second)
		ctx, stop := context.WithCancel(t.Context())
		var group sync.WaitGroup
		defer group.Wait()
		defer stop()
		rate := readUntil(ctx, &group, open(t, cell, name, client.OpenOptions{}), 4, func(n int64) int64 { return n * 37 * jobPiece })
		alone := rate(time.Second)
		if late := lateOf(300); late < 10 {
			t.Fatalf("only %d reads were late at first, so the bus is not crowded", late)
		}
		if late := lateOf(300); late > 30 {
			t.Errorf("%d of 300 reads are still late", late)
		}
		list := got[[]client.Enforcement](t)(cell.Enforcements(ctx))
		if len(list) != 1 || list[0].State != "slowing" || list[0].Slowed[0].Class != "training" || list[0].Slowed[0].Rate > list[0].Slowed[0].Before*4/5 {
			t.Errorf("enforcements: %+v", list)
		}
		wantRatio(t, "the metric", gaugeOf(t, c.Metas[0], "strake_class_slowed_ratio"), 0.2, 1)
		time.Sleep(3 * time.Second)
		if after := rate(time.Second); after < busRate*jobPiece {
			t.Errorf("once inference is idle, training reads %.0f bytes a second, and %.0f before", after, alone)
		}
	})
}

// The bus is no longer crowded in the second burst, so only what the cell has learned can slow that one.
func TestABurstAfterALongPauseAndAChangeOfLeaderIsSlowedFromItsStart(t *testing.T) {
	long(t)
	bubble(t, func(t *testing.T) {
		const objective = 3 * time.Millisecond
		bus := &sharedBus{}
		c := startOn(t, bus)
		cell := c.Dial()
		name := filled(t, cell, "v")
		inference, training := open(t, cell, name, client.OpenOptions{Class: "inference"}), open(t, cell, name, client.OpenOptions{})
		changeClass(t, cell, "inference", func(c *client.Class) { c.SLO, c.Enforce = objective, true })
		// burst returns training's rate during its first half second.
		burst := func(reads int64) (first float64) {
			ctx, stop := context.WithCancel(t.Context())
			var group sync.WaitGroup
			rate := readUntil(ctx, &group, training, 4, func(n int64) int64 { return n * 37 * jobPiece })
			group.Go(func() { first = rate(time.Second / 2) })
			lateReads(t, inference, reads, objective)
			stop()
			group.Wait()
			return first
		}
		time.Sleep(slow * time.Second)
		burst(900)
		time.Sleep(3 * time.Minute)
		succeeds(t, c.Metas[0].Stop())
		c.Metas[0].Start()
		c.WaitUp(cell, len(c.Chunkds))
		time.Sleep(slow * 5 * time.Second)
		bus.roomy.Store(true)
		lateReads(t, inference, 100, objective)
		first := burst(100)
		if e := got[[]client.Enforcement](t)(cell.Enforcements(t.Context()))[0]; e.State != "slowing" {
			t.Errorf("the new leader has not taken the ceiling over: %+v", e)
		}
		wantRatio(t, "the first rate, in parts of what the bus could bear", first/(busRate*jobPiece), 0.1, 2)
	})
}

// trainBesideInference starts training on a bus that is never crowded, and returns its rate in parts of that without inference.
func trainBesideInference(t *testing.T, infer func(cell *client.Cell, volume string) (stop func())) float64 {
	bus := &sharedBus{}
	bus.roomy.Store(true)
	cell := startOn(t, bus).Dial()
	name := filled(t, cell, "v")
	ctx, stop := context.WithCancel(t.Context())
	var group sync.WaitGroup
	defer group.Wait()
	defer stop()
	rate := readUntil(ctx, &group, open(t, cell, name, client.OpenOptions{}), 1, func(n int64) int64 { return n * 37 * jobPiece })
	alone := rate(time.Second)
	defer infer(cell, name)()
	return rate(time.Second) / alone
}

func TestACorrectedObjectiveDoesNotKeepTheCeilingsOfAnImpossibleOne(t *testing.T) {
	long(t)
	bubble(t, func(t *testing.T) {
		part := trainBesideInference(t, func(cell *client.Cell, volume string) func() {
			v := open(t, cell, volume, client.OpenOptions{Class: "inference"})
			ctx, stop := context.WithCancel(t.Context())
			var group sync.WaitGroup
			readUntil(ctx, &group, v, 1, func(n int64) int64 { time.Sleep(200 * time.Millisecond); return n * 37 * jobPiece })
			changeClass(t, cell, "inference", func(c *client.Class) { c.SLO, c.Enforce = 50*time.Microsecond, true })
			for list := []client.Enforcement{{}}; len(list[0].Slowed) == 0 || list[0].Slowed[0].Rate > list[0].Slowed[0].Before/2; {
				time.Sleep(100 * time.Millisecond)
				list = got[[]client.Enforcement](t)(cell.Enforcements(ctx))
			}
			changeClass(t, cell, "inference", func(c *client.Class) { c.SLO = time.Second })
			time.Sleep(slow * 4 * time.Second)
			return func() { stop(); group.Wait() }
		})
		wantRatio(t, "training's rate", part, 0.9, 1.1)
	})
}

func TestATenantThatWaitsForItsOwnLimitSlowsNoOtherClass(t *testing.T) {
	long(t)
	bubble(t, func(t *testing.T) {
		part := trainBesideInference(t, func(cell *client.Cell, volume string) func() {
			changeClass(t, cell, "inference", func(c *client.Class) { c.SLO, c.Enforce, c.Limit.Bytes = 50*time.Millisecond, true, 2*mib })
			time.Sleep(slow * 2 * time.Second)
			ctx, stop := context.WithCancel(t.Context())
			var group sync.WaitGroup
			readUntil(ctx, &group, open(t, cell, volume, client.OpenOptions{Class: "inference"}), 16, func(n int64) int64 { return n * 37 * jobPiece })
			time.Sleep(2 * time.Second)
			return func() { stop(); group.Wait() }
		})
		wantRatio(t, "training's rate", part, 0.9, 1.1)
	})
}

func TestAReaderThatMovesFromDeviceToDeviceGetsItsLimit(t *testing.T) {
	long(t)
	bubble(t, func(t *testing.T) {
		const limit = mib
		cell := startOnBus(t).Dial()
		v := open(t, cell, filled(t, cell, "v"), client.OpenOptions{})
		changeClass(t, cell, "training", func(c *client.Class) { c.Limit.Bytes = limit })
		time.Sleep(slow * 2 * time.Second)
		ctx, stop := context.WithCancel(t.Context())
		var group sync.WaitGroup
		defer group.Wait()
		defer stop()
		rate := readUntil(ctx, &group, v, 1, func(n int64) int64 { return jobVolume - n*jobPiece%jobVolume }) // backwards, so without read-ahead
		time.Sleep(10 * time.Second)
		part := rate(30*time.Second) / limit
		if t.Logf("it gets %.3f of its limit", part); part < 0.9 || part > 1.05 {
			t.Error("want 0.9 to 1.05")
		}
	})
}

// On fake time only the network takes any, so the servers find every request on time.
func TestClientsReportRepliesThatTheNetworkMadeLate(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cell := start(t, Options{Chunkds: 3, Direct: true, Network: slowNetwork()}).Dial()
		v := open(t, cell, filled(t, cell, "v"), client.OpenOptions{Class: "inference"})
		for objective, want := range map[time.Duration]float64{400 * time.Microsecond: 1, 5 * time.Millisecond: 0} {
			changeClass(t, cell, "inference", func(c *client.Class) { c.SLO, c.Enforce = objective, true })
			time.Sleep(slow * 3 * time.Second)
			for n := range int64(200) {
				succeeds(t, errOf(v.ReadAt(make([]byte, 4096), n*37*jobPiece%jobVolume)))
				time.Sleep(10 * time.Millisecond)
			}
			if e := got[[]client.Enforcement](t)(cell.Enforcements(t.Context()))[0]; e.Late < want-0.1 || e.Late > want+0.1 {
				t.Errorf("with an objective of %v: %+v, want a late share of %v", objective, e, want)
			}
			time.Sleep(time.Second) // the last reports
		}
	})
}
