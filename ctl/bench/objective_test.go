package bench

import (
	"errors"
	"flag"
	"fmt"
	"testing"
	"time"

	"strake/client"
	"strake/ctl/bench/cases"
	"strake/ctl/bench/cluster"
	"strake/ctl/bench/worker"
)

var qosSeconds = flag.Float64("qos.seconds", 10, "length of a window of BenchmarkObjective and BenchmarkLimits")

// qosSettling is how many seconds a load runs before its window.
const qosSettling = 3

// onDisk starts six chunk servers on the disk of the temporary directory, without read caches.
func onDisk(b *testing.B) *promises {
	binary, err := cluster.Build(b.Context(), b.TempDir())
	succeed(b, err)
	p := &promises{bench: bench{Options: Options{Binary: binary, Chunkds: 6, K: matrixK, M: matrixM, Size: 1024 * cases.MiB, Seed: 1, Cache: Cold,
		Seconds: qosSettling + *qosSeconds, Dir: b.TempDir(), Progress: func(Event) {}}, filled: map[string]bool{}, launcher: worker.NewLauncher(binary)}}
	b.Cleanup(p.launcher.Close)
	p.target, err = newTarget(b.Context(), p.Options)
	succeed(b, err)
	b.Cleanup(func() { succeed(b, p.target.close()) })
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
// objective of 2 ms, and with fixed limits on the bulk class. Rates are at the devices, so they include parity.
//
//	go test ./ctl/bench -run '^$' -bench Objective -benchtime 1x -timeout 0
func BenchmarkObjective(b *testing.B) {
	p := onDisk(b)
	i := &interference{bench: p.bench}
	victim, err := p.startVictim(b.Context(), cases.Victims()[0], p.volume)
	succeed(b, err)
	defer victim.Stop()
	measure := func(b *testing.B, name, class string) {
		a, err := i.newAggressor(name, p.volume, victim)
		succeed(b, err)
		defer func() { succeed(b, a.close()) }()
		succeed(b, a.begin(b.Context()))
		_, err = victim.Do(b.Context(), worker.Request{Do: worker.DoRun, Seconds: qosSettling})
		before, began := p.classBytes(b, class), time.Now()
		r, failed := victim.Do(b.Context(), worker.Request{Do: worker.DoRun, Seconds: *qosSeconds})
		succeed(b, errors.Join(err, failed))
		b.ReportMetric(float64(p.classBytes(b, class)-before)/cases.MiB/time.Since(began).Seconds(), "bulk-MiB/s")
		s, err := newSample([]*worker.Measurement{r.Tally})
		succeed(b, err)
		b.ReportMetric(s.P99/1000, "p99-ms")
		b.ReportMetric(0, "ns/op")
		_, err = a.end(b.Context(), 0)
		succeed(b, err)
	}
	b.Run("alone", func(b *testing.B) { measure(b, cases.Alone, "training") })
	for _, bulk := range [][2]string{{"training-reads", "training"}, {"checkpoint-writes", "checkpoint"}, {cases.Rebuilding, "background"}, {cases.Scrubbing, "background"}} {
		name, class := bulk[0], bulk[1]
		b.Run(name+"/unprotected", func(b *testing.B) { measure(b, name, class) })
		b.Run(name+"/enforced", func(b *testing.B) {
			p.set(b, "inference", func(c *client.Class) { c.SLO, c.Enforce = 2*time.Millisecond, true })
			defer p.set(b, "inference", func(c *client.Class) { c.SLO, c.Enforce = 0, false })
			time.Sleep(time.Second) // a heartbeat
			measure(b, name, class)
		})
		for _, limit := range []int64{50, 100, 200, 400, 800} {
			b.Run(fmt.Sprintf("%s/limit-%d", name, limit), func(b *testing.B) {
				p.set(b, class, func(c *client.Class) { c.Limit.Bytes = limit * cases.MiB })
				defer p.set(b, class, func(c *client.Class) { c.Limit.Bytes = 0 })
				measure(b, name, class)
			})
		}
	}
}

// BenchmarkLimits measures what reads of 1 MiB get of a limit of 400 MiB/s, on the real disk.
//
//	go test ./ctl/bench -run '^$' -bench Limits -benchtime 1x
func BenchmarkLimits(b *testing.B) {
	const limit, steps = 400 * cases.MiB, int(time.Second / worker.TimelineStep)
	p := onDisk(b)
	for _, c := range []cases.Case{{Name: "sequential", Depth: 2}, {Name: "sequential", Depth: 64}, {Name: "random", Depth: 2, Random: true}, {Name: "random", Depth: 64, Random: true}} {
		c.Block, c.Class = cases.MiB, "training"
		b.Run(fmt.Sprintf("%s-%d", c.Name, c.Depth), func(b *testing.B) {
			p.set(b, c.Class, func(c *client.Class) { c.Limit.Bytes = limit })
			defer p.set(b, c.Class, func(c *client.Class) { c.Limit.Bytes = 0 })
			a := &loader{i: &interference{bench: p.bench}, load: c, volume: p.volume}
			defer func() { succeed(b, a.close()) }()
			succeed(b, a.begin(b.Context()))
			_, err := a.end(b.Context(), 0)
			succeed(b, err)
			var sum int64
			for _, n := range a.report.Tally.Timeline[qosSettling*steps : int(p.Seconds)*steps] {
				sum += n
			}
			got := float64(sum) / float64(int(*qosSeconds)) / limit
			b.ReportMetric(got, "of-the-limit")
			kept(b, "the limit", got, 0.9, 1.05)
		})
	}
}
