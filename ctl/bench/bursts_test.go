package bench

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"strake/client"
	"strake/ctl/bench/cases"
	"strake/ctl/bench/worker"
)

var (
	qosRuns  = flag.Int("qos.runs", 5, "number of runs whose median BenchmarkBursts and BenchmarkTrain report")
	qosDepth = flag.Int("qos.depth", 32, "number of inference reads that BenchmarkBursts may have in flight")
	qosPause = flag.Duration("qos.pause", 3*time.Second, "pause between two bursts of BenchmarkBursts")
)

const (
	// burstSeconds is the length of a burst's first window.
	burstSeconds = 3
	// burstReads is the number of inference reads a second.
	burstReads = 500
	// leastBound is the default objective in milliseconds.
	leastBound = 5.0
)

// bulkLoad is an aggressor of the interference matrix, with its class.
type bulkLoad struct {
	name, class string
	limits      []int64 // fixed limits to try, in MiB/s at the devices
}

var bulkLoads = []bulkLoad{
	{"checkpoint-writes", "checkpoint", []int64{50, 75, 110, 160, 240, 360, 540}},
	{"training-reads", "training", []int64{200, 300, 450, 650, 950, 1400}},
}

// window is what inference and a bulk class got during some seconds.
type window struct {
	p99  float64 // of inference, in milliseconds
	rate float64 // of the bulk class at the devices, in MiB/s
}

// medianWindow returns the median of each figure.
func medianWindow(windows []window) window {
	var p99s, rates []float64
	for _, w := range windows {
		p99s, rates = append(p99s, w.p99), append(rates, w.rate)
	}
	return window{median(p99s), median(rates)}
}

func median(figures []float64) float64 { return slices.Sorted(slices.Values(figures))[len(figures)/2] }

func (w window) String() string { return fmt.Sprintf("%.1f ms at %.0f MiB/s", w.p99, w.rate) }

// scene is a cell on the real disk, with an inference client and one kind of bulk load.
type scene struct {
	*promises
	b      *testing.B
	bulk   bulkLoad
	victim *worker.Process
}

func newScene(b *testing.B, bulk bulkLoad) *scene {
	s := &scene{promises: onDisk(b), b: b, bulk: bulk}
	reads := cases.Victims()[0]
	reads.Rate, reads.Depth = burstReads, *qosDepth
	var err error
	s.victim, err = s.startVictim(b.Context(), reads, s.volume)
	succeed(b, err)
	b.Cleanup(s.victim.Stop)
	return s
}

// read lets inference read for some seconds.
func (s *scene) read(seconds float64) window {
	before, began := s.classBytes(s.b, s.bulk.class), time.Now()
	r, err := s.victim.Do(s.b.Context(), worker.Request{Do: worker.DoRun, Seconds: seconds})
	succeed(s.b, err)
	rate := float64(s.classBytes(s.b, s.bulk.class)-before) / cases.MiB / time.Since(began).Seconds()
	sample, err := newSample([]*worker.Measurement{r.Tally})
	succeed(s.b, err)
	return window{sample.P99 / 1000, rate}
}

// burst runs the bulk load during consecutive windows of the given lengths.
func (s *scene) burst(seconds ...float64) (windows []window) {
	i := &interference{bench: s.bench}
	i.Seconds = 0
	for _, length := range seconds {
		i.Seconds += length
	}
	a, err := i.newAggressor(s.bulk.name, s.volume, s.victim)
	succeed(s.b, err)
	succeed(s.b, a.begin(s.b.Context()))
	for _, length := range seconds {
		windows = append(windows, s.read(length))
	}
	_, err = a.end(s.b.Context(), 0)
	succeed(s.b, errors.Join(err, a.close()))
	return windows
}

// bestLimit returns the windows under the highest fixed limit that keeps p99 within a bound, or under the lowest one.
func (s *scene) bestLimit(bound float64) (best window) {
	defer s.set(s.b, s.bulk.class, func(c *client.Class) { c.Limit.Bytes = 0 })
	for i, limit := range s.bulk.limits {
		s.set(s.b, s.bulk.class, func(c *client.Class) { c.Limit.Bytes = limit * cases.MiB })
		s.read(1) // the limit reaches the servers
		// The windows are as long as the settled ones. In shorter ones, the median would hide the machine's stalls.
		lengths := append([]float64{1}, slices.Repeat([]float64{*qosSeconds}, *qosRuns)...)
		got := medianWindow(s.burst(lengths...)[1:])
		s.b.Logf("limit %d: %v", limit, got)
		if i > 0 && got.p99 > bound {
			break
		}
		best = got
	}
	return best
}

// BenchmarkBursts measures inference beside bursts of each bulk load, with the default objective: in the first burst that the cell
// sees, at the start of later ones, and once they have settled. It then looks for the best fixed limit. The bound is the larger of
// the objective and twice the p99 of inference alone.
//
//	go test ./ctl/bench -run '^$' -bench Bursts -benchtime 1x -timeout 0 -v
func BenchmarkBursts(b *testing.B) {
	for _, bulk := range bulkLoads {
		b.Run(bulk.name, func(b *testing.B) {
			s := newScene(b, bulk)
			s.set(b, "inference", func(c *client.Class) { c.Enforce = true })
			var alone, starts, settled []window
			for range *qosRuns {
				alone = append(alone, s.read(burstSeconds))
			}
			for range 1 + *qosRuns {
				pause := s.read(qosPause.Seconds()) // The servers delete what the previous burst has written.
				got := s.burst(burstSeconds, *qosSeconds)
				b.Logf("pause %.1f ms; start %v; settled %v", pause.p99, got[0], got[1])
				starts, settled = append(starts, got[0]), append(settled, got[1])
			}
			bound := max(leastBound, 2*medianWindow(alone).p99)
			s.set(b, "inference", func(c *client.Class) { c.Enforce = false })
			for name, w := range map[string]window{"first": starts[0], "start": medianWindow(starts[1:]), "settled": medianWindow(settled[1:]),
				"limit": s.bestLimit(bound)} {
				b.ReportMetric(w.p99, name+"-p99-ms")
				b.ReportMetric(w.rate, name+"-MiB/s")
			}
			b.ReportMetric(bound, "bound-ms")
			b.ReportMetric(0, "ns/op")
		})
	}
}
