package bench

import (
	"errors"
	"flag"
	"fmt"
	"math"
	"testing"
	"time"

	"strake/client"
	"strake/ctl/bench/cases"
	"strake/ctl/bench/train"
	"strake/ctl/bench/worker"
	"strake/e2e/testcell"
)

var (
	qosSeconds   = flag.Float64("qos.seconds", 10, "length of a window of the QoS benchmarks on the real disk")
	qosObjective = flag.Duration("qos.objective", 2*time.Millisecond, "that BenchmarkObjective enforces")
)

// qosSettling is how many seconds a load runs before its window.
const qosSettling = 3

// A sweep divides the limit by sweepFactor in each step, down to sweepEnd MiB/s.
const sweepFactor, sweepEnd = 2, 40

// onDisk starts six chunk servers on the disk of the temporary directory, without read caches.
func onDisk(b *testing.B) *promises {
	binary, err := testcell.Build(b.Context(), b.TempDir())
	succeed(b, err)
	p := &promises{bench: bench{Options: Options{Binary: binary, Chunkds: 6, K: matrixK, M: matrixM, Size: 1024 * cases.MiB, Seed: 1, Cache: Cold,
		Seconds: qosSettling + *qosSeconds, Dir: b.TempDir(), Progress: func(Event) {}}, filled: map[string]bool{}, launcher: worker.NewLauncher(binary)}}
	b.Cleanup(p.launcher.Close)
	p.target, err = newTarget(b.Context(), p.Options)
	succeed(b, err)
	b.Cleanup(func() { succeed(b, p.target.close()) })
	p.set(b, "inference", func(c *client.Class) { c.Enforce = false })
	p.volume, err = p.readVolume(b.Context())
	succeed(b, err)
	return p
}

func succeed(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// classBytes returns what the devices have transferred for a class.
func (p *promises) classBytes(b *testing.B, name string) (sum uint64) {
	class, err := p.target.cell.Class(b.Context(), name)
	succeed(b, err)
	servers, err := p.target.cell.Figures(b.Context())
	succeed(b, err)
	for _, s := range servers {
		for _, f := range s.Classes {
			if f.Class == class.Number && f.Tenant != 0 {
				sum += f.ReadBytes + f.WroteBytes
			}
		}
	}
	return sum
}

// BenchmarkObjective measures 4 KiB inference reads beside each bulk load: unprotected, with an enforced
// objective, and with fixed limits on the bulk class, downwards until one keeps the objective.
// Rates are at the devices, so they include parity.
//
//	go test ./ctl/bench -run '^$' -bench Objective -benchtime 1x -timeout 0
func BenchmarkObjective(b *testing.B) {
	p := onDisk(b)
	i := &interference{bench: p.bench}
	victim, err := p.startVictim(b.Context(), cases.Victims()[0], p.volume)
	succeed(b, err)
	defer victim.Stop()
	measure := func(b *testing.B, name, class string) (rate float64, met bool) {
		a, err := i.newAggressor(name, p.volume, victim)
		succeed(b, err)
		defer func() { succeed(b, a.close()) }()
		succeed(b, a.begin(b.Context()))
		_, err = victim.Do(b.Context(), worker.Request{Do: worker.DoRun, Seconds: qosSettling})
		before, began := p.classBytes(b, class), time.Now()
		r, failed := victim.Do(b.Context(), worker.Request{Do: worker.DoRun, Seconds: *qosSeconds})
		succeed(b, errors.Join(err, failed))
		rate = float64(p.classBytes(b, class)-before) / cases.MiB / time.Since(began).Seconds()
		b.ReportMetric(rate, "bulk-MiB/s")
		s, err := newSample([]*worker.Measurement{r.Tally})
		succeed(b, err)
		b.ReportMetric(s.P99/1000, "p99-ms")
		b.ReportMetric(0, "ns/op")
		_, err = a.end(b.Context(), 0)
		succeed(b, err)
		return rate, s.P99 <= float64(qosObjective.Microseconds())
	}
	b.Run("alone", func(b *testing.B) { measure(b, cases.Alone, "training") })
	for _, bulk := range [][2]string{{"training-reads", "training"}, {"checkpoint-writes", "checkpoint"}, {cases.Rebuilding, "background"}, {cases.Scrubbing, "background"}} {
		name, class := bulk[0], bulk[1]
		var free, best float64
		var met bool
		b.Run(name+"/unprotected", func(b *testing.B) { free, met = measure(b, name, class) })
		best = free
		for limit := int64(free / sweepFactor); !met && limit >= sweepEnd; limit = int64(float64(limit) / sweepFactor) {
			b.Run(fmt.Sprintf("%s/limit-%d", name, limit), func(b *testing.B) {
				p.set(b, class, func(c *client.Class) { c.Limit.Bytes = limit * cases.MiB })
				defer p.set(b, class, func(c *client.Class) { c.Limit.Bytes = 0 })
				best, met = measure(b, name, class)
			})
		}
		b.Run(name+"/enforced", func(b *testing.B) {
			p.set(b, "inference", func(c *client.Class) { c.SLO, c.Enforce = *qosObjective, true })
			defer p.set(b, "inference", func(c *client.Class) { c.Enforce = false })
			time.Sleep(time.Second) // a heartbeat
			if rate, _ := measure(b, name, class); met {
				b.ReportMetric(rate/best, "of-the-best-limit")
			}
		})
	}
}

// rates runs loads side by side, and returns their bytes a second once they have settled.
func (p *promises) rates(b *testing.B, loads ...cases.Case) (rates []float64) {
	const steps = int(time.Second / worker.TimelineStep)
	var running []*loader
	for _, c := range loads {
		a := &loader{i: &interference{bench: p.bench}, load: c, volume: p.volume}
		defer func() { succeed(b, a.close()) }()
		succeed(b, a.begin(b.Context()))
		running = append(running, a)
	}
	for _, a := range running {
		_, err := a.end(b.Context(), 0)
		succeed(b, err)
		var sum int64
		for _, n := range a.report.Tally.Timeline[qosSettling*steps : int(p.Seconds)*steps] {
			sum += n
		}
		rates = append(rates, float64(sum)/float64(int(*qosSeconds)))
	}
	b.ReportMetric(0, "ns/op")
	return rates
}

// eachPattern runs a benchmark for sequential and random training reads of 1 MiB, at depths 2 and 64.
func eachPattern(b *testing.B, prefix string, run func(*testing.B, cases.Case)) {
	for _, c := range []cases.Case{{Name: "sequential", Depth: 2}, {Name: "sequential", Depth: 64}, {Name: "random", Depth: 2, Random: true}, {Name: "random", Depth: 64, Random: true}} {
		c.Block, c.Class = cases.MiB, "training"
		b.Run(fmt.Sprintf("%s/%s-%d", prefix, c.Name, c.Depth), func(b *testing.B) { run(b, c) })
	}
}

// BenchmarkLimits measures what reads get of 400 MiB/s on the real disk: as the limit of their class, as that of
// their volume, and as a reservation at weight 1 beside a reader of weight 10,000.
//
//	go test ./ctl/bench -run '^$' -bench Limits -benchtime 1x
func BenchmarkLimits(b *testing.B) {
	const rate = 400 * cases.MiB
	p := onDisk(b)
	measure := func(b *testing.B, most float64, loads ...cases.Case) {
		rates := p.rates(b, loads...)
		b.ReportMetric(rates[0]/rate, "of-the-setting")
		kept(b, "the setting", rates[0]/rate, 0.9, most)
	}
	eachPattern(b, "class", func(b *testing.B, c cases.Case) {
		p.set(b, c.Class, func(c *client.Class) { c.Limit.Bytes = rate })
		defer p.set(b, c.Class, func(c *client.Class) { c.Limit.Bytes = 0 })
		measure(b, 1.05, c)
	})
	eachPattern(b, "volume", func(b *testing.B, c cases.Case) {
		limit := func(bytes int64) {
			_, err := p.target.cell.SetVolumeQoS(b.Context(), p.volume, client.QoSChange{LimitBytes: &bytes})
			succeed(b, err)
		}
		limit(rate)
		defer limit(0)
		measure(b, 1.05, c)
	})
	p.capacity(b)
	p.set(b, "checkpoint", func(c *client.Class) { c.Weight = 10000 })
	eachPattern(b, "reservation", func(b *testing.B, c cases.Case) {
		p.set(b, c.Class, func(c *client.Class) { c.Weight, c.Reservation.Bytes = 1, rate })
		defer p.set(b, c.Class, func(c *client.Class) { c.Reservation.Bytes = 0 })
		measure(b, math.Inf(1), c, cases.Case{Block: cases.MiB, Depth: 64, Random: true, Class: "checkpoint"})
	})
}

// BenchmarkIdleProtection compares training reads with and without an enforced objective whose class is idle.
func BenchmarkIdleProtection(b *testing.B) {
	p, sums := onDisk(b), map[bool]float64{}
	for _, enforce := range []bool{true, false, false, true} {
		p.set(b, "inference", func(c *client.Class) { c.Enforce = enforce })
		sums[enforce] += p.rates(b, cases.AggressorLoads()[0])[0]
	}
	b.ReportMetric(sums[true]/sums[false], "of-unprotected")
}

// BenchmarkTrain runs `strake bench train` at default settings, and reports the median of each figure.
//
//	go test ./ctl/bench -run '^$' -bench Train -benchtime 1x -timeout 0 -v
func BenchmarkTrain(b *testing.B) {
	binary, err := testcell.Build(b.Context(), b.TempDir())
	succeed(b, err)
	for _, model := range []string{"unet3d", "retinanet"} {
		b.Run(model, func(b *testing.B) {
			figures := map[string][]float64{}
			for range *qosRuns {
				r := trainOnce(b, binary, model)
				run := map[string]float64{"utilization": r.AUMixed, "p99-ms": r.InferenceP99US / 1000,
					"alone-p99-ms": r.InferenceAloneP99US / 1000, "checkpoint-MiB/s": r.Checkpoint}
				b.Log(run)
				for name, figure := range run {
					figures[name] = append(figures[name], figure)
				}
			}
			for name, runs := range figures {
				b.ReportMetric(median(runs), name)
			}
		})
	}
}

func trainOnce(b *testing.B, binary, model string) (result *train.Result) {
	o := Options{Binary: binary, Chunkds: 6, Dir: b.TempDir(), Seconds: *qosSeconds, Repeat: 1, Clients: 1, Metas: 1, Size: cases.GiB}
	succeed(b, InTemporaryCell(b.Context(), o, func(cell train.Cell) (err error) {
		result, err = train.Run(b.Context(), cell, train.Options{Model: model, Ranks: 1, Size: 2 * cases.GiB, Seconds: *qosSeconds, Progress: func(string) {}})
		return err
	}))
	return result
}
