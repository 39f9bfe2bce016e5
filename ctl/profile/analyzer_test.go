package profile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"strake/ctl/profile/iotrace"
)

const ms = time.Millisecond

// generate profiles n requests, which are reads of 4 KiB without latency unless shape changes them.
func generate(n int, shape func(i int64, r *iotrace.Record)) *Profile {
	var a Analyzer
	for i := range int64(n) {
		r := iotrace.Record{Length: 4 * kib, Latency: iotrace.NoLatency}
		shape(i, &r)
		a.Add(r)
	}
	return a.Profile("trace", iotrace.Info{Format: "test", Files: []string{"a", "b"}})
}

func near(t *testing.T, what string, got, want, tolerance float64) {
	t.Helper()
	if !(math.Abs(got-want) <= tolerance) {
		t.Errorf("%s: got %g, want %g ± %g", what, got, want, tolerance)
	}
}

func TestLatencyAndDepth(t *testing.T) {
	p := generate(1000, func(i int64, r *iotrace.Record) { // 4 at once, every 10 ms, for 1 to 4 ms
		r.Start, r.Latency = time.Duration(i/4)*10*ms, time.Duration(i%4+1)*ms
	})
	near(t, "p50", p.Read.Latency.P50, 2000, 2)
	near(t, "p99", p.Read.Latency.P99, 4000, 0)
	near(t, "mean", p.Read.Latency.Mean, 2500, 0)
	near(t, "mean depth", p.Depth.Mean, 1, 0.01)
	if d := p.Depth; d.MeanBusy != 2.5 || d.P50 != 2 || d.P99 != 4 || d.Max != 4 {
		t.Errorf("%+v", d)
	}
}

func TestPatterns(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for name, c := range map[string]struct {
		block               func(i int64) int64
		sequential, strided float64
	}{
		"sequential":           {func(i int64) int64 { return i }, 1, 0},
		"64 streams":           {func(i int64) int64 { return i%64*1e6 + i/64 }, 1, 0},
		"strided":              {func(i int64) int64 { return 3 * i }, 0, 1},
		"random":               {func(int64) int64 { return random.Int64N(1e9) }, 0, 0},
		"random in 256 blocks": {func(int64) int64 { return random.Int64N(256) }, 0, 0},
	} {
		p := generate(20_000, func(i int64, r *iotrace.Record) { r.Offset = c.block(i) * r.Length })
		near(t, name+", sequential", p.Read.Sequential, c.sequential, 0.04)
		near(t, name+", strided", p.Read.Strided, c.strided, 0.02)
	}
}

func TestSizePercentilesOfManySizes(t *testing.T) {
	s := generate(100_000, func(i int64, r *iotrace.Record) { r.Length = i + 1 }).Read.Sizes
	near(t, "p50", float64(s.P50), 50_000, 50_000/64)
	near(t, "p99", float64(s.P99), 99_000, 99_000/64)
	if s.Min != 1 || s.Max != 100_000 || s.Histogram[12] != (SizeBucket{4096, 2048, 2048 * (2049 + 4096) / 2}) {
		t.Errorf("%+v", s)
	}
}

func TestWorkingSetCountsBlocksOnce(t *testing.T) {
	requests := []iotrace.Record{
		{Offset: 100, Length: 4096}, {Offset: 4096, Length: 512}, {Offset: 4096, Length: 8192, Op: iotrace.OpWrite},
		{Length: 4096, File: 1}, {Offset: slotBytes - 1, Length: 2}, {Length: gib, Op: iotrace.OpDiscard},
	}
	w := generate(len(requests), func(i int64, r *iotrace.Record) { *r = requests[i] }).WorkingSet
	if w.Bytes != 6*4096 || w.ReadBytes != 5*4096 || w.WrittenBytes != 2*4096 || w.Estimated {
		t.Errorf("%+v", w)
	}
	near(t, "rereads", w.RereadShare, 1.0/6, 1e-9)
}

// epochs reads a dataset of 1,000 samples in a new order each time, at 100 samples a second.
func epochs(n int, sample int64) *Profile {
	random := rand.New(rand.NewPCG(1, 2))
	var order []int
	return generate(1000*n, func(i int64, r *iotrace.Record) {
		if i%1000 == 0 {
			order = random.Perm(1000)
		}
		r.Start, r.Offset, r.Length, r.Latency = time.Duration(i)*10*ms, int64(order[i%1000])*sample, sample, 5*ms
	})
}

func TestALargeWorkingSetIsEstimated(t *testing.T) {
	p := epochs(2, 256*mib)
	near(t, "working set", float64(p.WorkingSet.Bytes)/gib, 250, 2.5)
	near(t, "rereads", p.WorkingSet.RereadShare, 0.5, 0.01)
	if c := p.Recommendation.Cache; !p.WorkingSet.Estimated || c.Bytes < 250*gib || c.Bytes > 280*gib {
		t.Errorf("%+v", c)
	}
}

func TestAdviceForTraining(t *testing.T) {
	p := epochs(4, mib)
	want := "strake volume create NAME --size SIZE --k 8 --m 3 --class training\n" +
		"strake agent serve --cache-dir DIR --cache-size 1100MiB\nstrake reserve create JOB --class training --bandwidth 100MiB"
	if got := strings.Join(p.Recommendation.Commands, "\n"); got != want || p.Read.Bursts != nil {
		t.Errorf("got\n%s\nand bursts %+v", got, p.Read.Bursts)
	}
	near(t, "hits", p.Recommendation.Cache.HitRatio, 0.75, 1e-9)
	near(t, "hits with half the data", p.WorkingSet.Cache[curvePoints/2-1].HitRatio, 0.375, 1e-9)
	if c := epochs(1, mib).Recommendation.Cache; c.Bytes != 0 || !strings.Contains(c.Reason, "1000 MiB") {
		t.Errorf("one epoch: %+v", c)
	}
}

// checkpoints writes 800 MiB in 2 s, once a minute.
func checkpoints() *Profile {
	return generate(1000, func(i int64, r *iotrace.Record) {
		r.Op, r.Start, r.Offset, r.Length = iotrace.OpWrite, time.Duration(i/200)*time.Minute+time.Duration(i%200)*10*ms, i*4*mib, 4*mib
	})
}

func TestAdviceForCheckpoints(t *testing.T) {
	p := checkpoints()
	if b := p.Write.Bursts; b == nil || *b != (Bursts{Count: 5, MeanBytes: 800 * mib, MeanSeconds: 2, PeriodSeconds: 60, Share: 1}) || p.Write.PeakMiBPerS != 400 {
		t.Errorf("bursts %+v, peak %g", b, p.Write.PeakMiBPerS)
	}
	if r := p.Recommendation; r.Class.Name != "checkpoint" || r.Cache.Bytes != 0 || r.Reservation.BytesPerS != 400*mib*11/8 {
		t.Errorf("%+v", r)
	}
}

func TestAdviceForInference(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	r := generate(30_000, func(i int64, r *iotrace.Record) { // 900 reads of 16 MiB of hot data and 100 writes elsewhere, each second
		if r.Start, r.Offset = time.Duration(i)*ms, random.Int64N(4096)*r.Length; i%10 == 0 {
			r.Op, r.File = iotrace.OpWrite, 1
		}
	}).Recommendation
	if r.Class.Name != "inference" || r.Geometry.K != 4 || r.Reservation.IOPS != 900+100*3 || r.Cache.Bytes < 16*mib || r.Cache.Bytes > 18*mib {
		t.Errorf("%+v", r)
	}
}

func TestNamesFromTheTraceStayText(t *testing.T) {
	const name = "</td><script>alert(1)</script>\x1b[2J\n[x]\nexec_prerun=reboot"
	var a Analyzer
	a.Add(iotrace.Record{Length: 512, Latency: ms})
	p := a.Profile(name, iotrace.Info{Files: []string{name}, Warnings: []string{"<script>"}})
	var text bytes.Buffer
	p.Text(&text)
	page, err := p.HTML()
	job, _ := p.FioJob()
	if err != nil || bytes.Contains(page, []byte("<script")) || !bytes.Contains(page, []byte("&lt;script&gt;alert(1)")) {
		t.Errorf("%v\n%s", err, page)
	}
	if bytes.Contains(job, []byte("reboot")) || !bytes.Contains(job, []byte("filename="+FioFile+"\n")) || strings.Contains(text.String(), "\x1b") {
		t.Errorf("%s\n%q", job, &text)
	}
}

// FuzzRender renders whatever can be read.
func FuzzRender(f *testing.F) {
	const v3 = "fio version 3 iolog\n"
	for _, seed := range []string{v3 + "1 f sync 0 0\n", v3 + "1 f trim 0 1152921504606846976\n9 f trim 0 1152921504606846976\n", v3 + "0 f read 0 1\n",
		v3 + "0 f read 0 4294967295\n1 f read 0 4294967295\n", v3 + "0 f write 0 1\n3000000000000000 f write 0 1\n", v3 + "0 f read 0 1\n1000 f read 1 1\n",
		"8,0 0 1 0.5 1 Q W 8 + 8 [a]\n8,0 0 2 0.5 0 C W 8 + 8 [0]\n"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		p, err := analyze(strings.NewReader(text))
		if err != nil {
			return
		}
		p.Files = nil // a name may be anything
		var out bytes.Buffer
		page, err := p.HTML()
		job, _ := p.FioJob()
		p.Warnings = nil
		p.Text(&out)
		if _, jsonErr := json.Marshal(p); err != nil || jsonErr != nil {
			t.Fatal(err, jsonErr)
		}
		_, plots, _ := bytes.Cut(page, []byte("Workload"))
		if all := fmt.Sprintf("%s%s%s", plots, job, &out); strings.Contains(all, "NaN") || strings.Contains(all, "Inf") || bytes.Contains(job, []byte("=-")) {
			t.Fatal(all)
		}
	})
}
