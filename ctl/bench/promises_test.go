package bench

import (
	"context"
	"flag"
	"math"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/ctl/bench/cases"
	"strake/ctl/bench/worker"
	"strake/e2e/testcell"
	"strake/internal/task"
)

const (
	// The devices that figures of quality of service are stated on.
	promisedDevices = "read=60MiB,write=60MiB,iops=4000,latency=100us"
	// settling is how long loads run before they are looked at: parts follow demand by
	// heartbeats.
	settling = 4
	// A window in seconds, and how many of them; figures are their medians.
	promiseWindow, promiseWindows = 10, 5
	// By what part a promise may be missed. A reservation is a floor: more is no miss.
	limitBar, weightsBar, reservationBar = 0.03, 0.10, 0.05
	// shallowFloor is what 16 reads must get of their limit. They are known to miss its bar.
	shallowFloor = 0.8
	// jobFloor is what a job must get of its reservation beside others of its tenant and class.
	jobFloor = 0.9
)

// Each device keeps its part of a promise to a load that has work waiting there. A shallow
// one leaves some devices without now and then.
var promiseDepth = flag.Int("promises.depth", 256, "reads that each load of BenchmarkPromises has under way")

func deepReads() cases.Case {
	return cases.Case{Block: 256 * cases.KiB, Depth: *promiseDepth, Random: true}
}

// BenchmarkPromises is for people: what real processes get of reservations, limits and
// weights on six emulated devices, two loads of 256 KiB reads beside each other. The volume
// is 5+1, so that its data lies on as many devices as the cell's capacity counts. It wants a
// quiet machine: where timers are late, emulated devices are slow. It fails outside the bars.
//
//	go test ./ctl/bench -run '^$' -bench Promises -benchtime 1x
func BenchmarkPromises(b *testing.B) {
	binary, err := testcell.Build(b.Context(), b.TempDir())
	if err != nil {
		b.Fatal(err)
	}
	p := &promises{b: b, bench: bench{Options: Options{Binary: binary, Chunkds: 6, K: 5, M: 1, Size: 256 * cases.MiB, Seed: 1, Seconds: settling + promiseWindow*promiseWindows,
		Emulate: promisedDevices, Dir: b.TempDir(), Progress: func(Event) {}}, filled: map[string]bool{}, launcher: worker.NewLauncher(binary)}}
	defer p.launcher.Close()
	if p.target, err = newTarget(b.Context(), p.Options); err != nil {
		b.Fatal(err)
	}
	defer func() {
		if err := p.target.close(); err != nil {
			b.Error(err)
		}
	}()
	if p.volume, err = p.readVolume(b.Context()); err != nil {
		b.Fatal(err)
	}
	b.Run("limit", func(b *testing.B) { p.limit(b, deepReads(), 1-limitBar) })
	b.Run("shallow", func(b *testing.B) { p.limit(b, cases.Case{Block: cases.MiB, Depth: 16, Random: true}, shallowFloor) })
	b.Run("weights", p.weights)
	b.Run("reservation", p.reservation)
	b.Run("jobs", p.jobs)
}

// promises is a cell with two loads.
type promises struct {
	bench
	b      *testing.B
	volume string
}

// set changes a class.
func (p *promises) set(b *testing.B, name string, change func(*client.Class)) {
	b.Helper()
	c, err := p.target.cell.Class(b.Context(), name)
	if err != nil {
		b.Fatal(err)
	}
	change(&c)
	if _, err := p.target.cell.SetClass(b.Context(), c); err != nil {
		b.Fatal(err)
	}
}

// run has processes read in classes at once, each as fast as it can, and gives their
// bytes a second: medians of the windows.
func (p *promises) run(b *testing.B, reads cases.Case, classes ...string) []float64 {
	b.Helper()
	var jobs []worker.Job
	for _, reads.Class = range classes {
		jobs = append(jobs, worker.Job{Case: reads})
	}
	return p.runJobs(b, jobs...)
}

// runJobs is run for loads that differ in more than their class.
func (p *promises) runJobs(b *testing.B, jobs ...worker.Job) []float64 {
	b.Helper()
	rates := make([]float64, len(jobs))
	var group errgroup.Group
	for i, j := range jobs {
		h, err := p.launcher.Start()
		if err != nil {
			b.Fatal(err)
		}
		defer h.Stop()
		j = worker.Job{Cell: p.target.address, Volume: p.volume, Name: j.Name, Case: j.Case, Size: p.Size, Seed: uint64(i), Clients: 1, Gen: readGen}
		if _, err := h.Do(b.Context(), worker.Request{Do: worker.DoOpen, Job: &j}); err != nil {
			b.Fatal(err)
		}
		group.Go(func() error {
			r, err := h.Do(b.Context(), worker.Request{Do: worker.DoRun, Seconds: p.Seconds})
			if err == nil {
				rates[i] = windows(r.Tally.Timeline)
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		b.Fatal(err)
	}
	return rates
}

// windows gives the median of bytes a second over the windows of a timeline.
func windows(timeline []int64) float64 {
	const steps = int(time.Second / worker.TimelineStep)
	var rates []float64
	for n := range promiseWindows {
		from := (settling + n*promiseWindow) * steps
		sum := int64(0)
		for i := from; i < min(from+promiseWindow*steps, len(timeline)); i++ {
			sum += timeline[i]
		}
		rates = append(rates, float64(sum)/promiseWindow)
	}
	slices.Sort(rates)
	return rates[len(rates)/2]
}

// kept fails unless the part of a promise that was measured is within its bar.
func kept(b *testing.B, promise string, got, least, most float64) {
	b.Helper()
	if math.IsNaN(got) || got < least || got > most {
		b.Errorf("%.3f of %s, want %.2f to %.2f", got, promise, least, most)
	}
}

// limit has a class read alone that may have a quarter of the devices.
func (p *promises) limit(b *testing.B, reads cases.Case, least float64) {
	const limit = 90 * cases.MiB
	p.set(b, "training", func(c *client.Class) { c.Limit.Bytes = limit })
	defer p.set(b, "training", func(c *client.Class) { c.Limit.Bytes = 0 })
	for range b.N {
		got := p.run(b, reads, "training")
		b.ReportMetric(got[0]/limit, "of-the-limit")
		kept(b, "the limit", got[0]/limit, least, 1+limitBar)
	}
}

// weights has two classes read, of which one has twice the other's weight.
func (p *promises) weights(b *testing.B) {
	p.set(b, "checkpoint", func(c *client.Class) { c.Weight = 200 })
	for range b.N {
		got := p.run(b, deepReads(), "training", "checkpoint")
		b.ReportMetric(got[1]/got[0], "ratio-of-2")
		b.ReportMetric((got[0]+got[1])/cases.MiB, "MiB/s")
		kept(b, "the ratio of the weights", got[1]/got[0]/2, 1-weightsBar, 1+weightsBar)
	}
}

// reservation has a class of next to no weight read what is reserved for it, nine
// tenths of what can be, beside one that takes all it gets.
func (p *promises) reservation(b *testing.B) {
	p.set(b, "training", func(c *client.Class) { c.Weight = 1 })
	defer p.set(b, "training", func(c *client.Class) { c.Weight = 100 })
	p.set(b, "checkpoint", func(c *client.Class) { c.Weight = 10000 })
	reserved := p.reserve(b, "bench", 0.9*p.capacity(b))
	for range b.N {
		got := p.run(b, deepReads(), "training", "checkpoint")
		b.ReportMetric(got[0]/reserved, "of-the-reservation")
		b.ReportMetric(reserved/cases.MiB, "reserved-MiB/s")
		b.ReportMetric(got[1]/cases.MiB, "other-MiB/s")
		kept(b, "the reservation", got[0]/reserved, 1-reservationBar, math.Inf(1))
	}
}

// jobs has two jobs of one tenant and class reserve half and four tenths of the capacity. A third
// has no reservation, and four times as many reads in flight as each of them.
func (p *promises) jobs(b *testing.B) {
	capacity, greedy := p.capacity(b), deepReads()
	reads := greedy
	reads.Depth /= 4
	first, second := p.reserve(b, "first", 0.5*capacity), p.reserve(b, "second", 0.4*capacity)
	for range b.N {
		got := p.runJobs(b, worker.Job{Name: "first", Case: reads}, worker.Job{Name: "second", Case: reads}, worker.Job{Name: "greedy", Case: greedy})
		b.ReportMetric(got[0]/first, "of-the-first")
		b.ReportMetric(got[1]/second, "of-the-second")
		b.ReportMetric(got[2]/cases.MiB, "greedy-MiB/s")
		kept(b, "the first reservation", got[0]/first, jobFloor, math.Inf(1))
		kept(b, "the second reservation", got[1]/second, jobFloor, math.Inf(1))
	}
}

// capacity measures the devices, and returns the bytes a second that can be reserved.
func (p *promises) capacity(b *testing.B) float64 {
	if _, err := p.target.cell.Calibrate(b.Context(), 0, 5*time.Second); err != nil {
		b.Fatal(err)
	}
	_, c, err := p.target.cell.Reservations(b.Context(), "")
	untold := func(d client.DeviceCapacity) bool { return d.How != "calibrated" }
	for err == nil && (c.Unmeasured > 0 || slices.ContainsFunc(c.Devices, untold)) { // until the next heartbeats
		if err = task.Real.Sleep(b.Context(), maintenancePoll); err == nil {
			_, c, err = p.target.cell.Reservations(b.Context(), "")
		}
	}
	if err != nil {
		b.Fatal(err)
	}
	b.Logf("the cell can promise %.0f MiB/s", float64(c.Total.Bytes)/cases.MiB)
	return float64(c.Total.Bytes)
}

// reserve reserves bytes a second in the class training until the benchmark ends, and returns them.
func (p *promises) reserve(b *testing.B, job string, bytes float64) float64 {
	want := client.Reservation{Job: job, Class: "training", Rate: client.Rate{Bytes: int64(bytes)}, TTL: time.Hour}
	if _, err := p.target.cell.Reserve(b.Context(), want, false); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := p.target.cell.EndReservation(context.Background(), job); err != nil {
			b.Error(err)
		}
	})
	return bytes
}
