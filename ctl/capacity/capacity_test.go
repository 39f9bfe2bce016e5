package capacity

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"strake/internal/layout"
)

// example has seven servers, each with one device of 1 TB.
func example() Cell {
	return Cell{Servers: 7, Devices: 1, DeviceBytes: 1e12, ReadRate: 2e9, WriteRate: 1e9, LinkRate: 12.5e9,
		Geometry: layout.Geometry{K: 4, M: 2}, ShardLength: 64 << 20, Fill: 0.6,
		RebuildShare: 0.1, RebuildAfter: 10 * time.Minute, FailureRate: 0.01, Scatter: 24, Rebuilds: 1024, RebuildsPerDevice: 4}
}

func near(t *testing.T, what string, got, want, tolerance float64) {
	t.Helper()
	if !(math.Abs(got-want) <= tolerance*want) {
		t.Errorf("%s: %g, want %g", what, got, want)
	}
}

func TestSpaceAndThroughput(t *testing.T) {
	c := example()
	near(t, "usable", c.UsableBytes(), 7e12*0.95*4/6, 1e-9)
	near(t, "recommended", c.RecommendedBytes(), 6e12*0.85*4/6, 1e-9)
	if layout.Warn(1000, 1000*warnFill) || !layout.Warn(1000, 1000*warnFill+1) {
		t.Error("a cell warns at another fill")
	}
	c.Devices = 12
	if got := c.Read(); got != (Throughput{7 * 12.5e9, "network"}) {
		t.Errorf("read: %v", got)
	}
	near(t, "write", c.Write().Rate, 7*12e9*4/6, 1e-9)
	if by := c.Write().LimitedBy; by != "devices" {
		t.Errorf("writes are limited by %s", by)
	}
}

func TestRebuildTakesTheTimeOfItsBottleneck(t *testing.T) {
	// A mirror on two servers: the other device is read once, and the replacement written and read.
	mirror := example()
	mirror.Servers, mirror.Geometry = 2, layout.Geometry{K: 1, M: 1}
	slowLink, unlimited := mirror, mirror
	slowLink.LinkRate = 1e8
	unlimited.RebuildShare, unlimited.RebuildsPerDevice = 1, 1
	for cell, want := range map[Cell]Rebuild{
		mirror:    {6e11/2e8 + 6e11/1e8 + 6e11/2e8, "devices"},
		slowLink:  {6e11 / 1e7, "network"},
		unlimited: {6e11 / StreamRate, "concurrency"},
	} {
		got := cell.RebuildDevice()
		if near(t, want.LimitedBy, got.Seconds, want.Seconds, 1e-9); got.LimitedBy != want.LimitedBy {
			t.Errorf("%v, want %v", got, want)
		}
	}
	if _, ok := mirror.RebuildServer(); ok {
		t.Error("a server is rebuilt without a spare one")
	}
}

func TestExpectedMaximum(t *testing.T) {
	near(t, "one variable", expectedMax(1, 8000, 0.01), 80, 1e-6)
	near(t, "two coins", expectedMax(2, 1, 0.5), 0.75, 1e-9)
	near(t, "two pairs of coins", expectedMax(2, 2, 0.5), 22.0/16, 1e-9)
}

// A cell of k+1 devices is a RAID 5 array, which loses data after MTTF²/(n(n-1) MTTR).
func TestOneCopysetLosesDataLikeAnArray(t *testing.T) {
	c := example()
	c.Geometry = layout.Geometry{K: 6, M: 1}
	repair := (600 + c.RebuildDevice().Seconds) / secondsPerYear
	for _, loss := range []Loss{c.LossWhenNew(), c.LossWhenAged()} {
		near(t, "per year", loss.PerYear, 7*6*repair/(100*100), 1e-3)
		near(t, "two devices", loss.DevicesAtOnce, 1, 1e-9)
		near(t, "two servers", loss.ServersAtOnce, 1, 1e-9)
	}
}

func TestFewCopysetsRarelyLoseDataAtOnce(t *testing.T) {
	c := example()
	c.Servers, c.Geometry, c.Scatter = 999, layout.Geometry{K: 1, M: 2}, 2 // 333 disjoint triples
	near(t, "three devices", c.LossWhenNew().DevicesAtOnce, 333.0/(999*998*997/6), 1e-3)
	if aged := c.LossWhenAged(); aged.DevicesAtOnce < 1000*c.LossWhenNew().DevicesAtOnce {
		t.Errorf("an aged cell: %+v", aged)
	}
}

// TestYearlyLossMatchesAMonteCarloRun fails unreliable devices in 50 disjoint copysets.
func TestYearlyLossMatchesAMonteCarloRun(t *testing.T) {
	c := example()
	c.Servers, c.Scatter, c.FailureRate, c.RebuildAfter = 300, 5, 1, 60*time.Hour
	window := (c.RebuildAfter.Seconds() + c.RebuildDevice().Seconds) / secondsPerYear
	const years = 3000
	rnd, lostIn := rand.New(rand.NewPCG(1, 2)), map[int]bool{}
	for range 50 {
		var failures []float64
		for range 6 {
			for at := rnd.ExpFloat64(); at < years; at += window + rnd.ExpFloat64() {
				failures = append(failures, at)
			}
		}
		slices.SortFunc(failures, cmp.Compare)
		for i := 2; i < len(failures); i++ {
			if failures[i]-failures[i-2] < window {
				lostIn[int(failures[i])] = true
			}
		}
	}
	near(t, "years with a loss", float64(len(lostIn))/years, c.LossWhenNew().PerYear, 0.15)
}
