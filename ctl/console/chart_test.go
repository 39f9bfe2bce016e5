package console

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"
)

var start = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// plot charts one series that was sampled at an interval.
func plot(unit chartUnit, interval time.Duration, values ...float64) chart {
	var times []time.Time
	for i := range values {
		times = append(times, start.Add(time.Duration(i)*interval))
	}
	return newChart(unit, start, times[len(times)-1], times, []chartSeries{{Name: "a", Values: values}})
}

func labels(ticks []chartTick) (list []string) {
	for _, t := range ticks {
		list = append(list, t.Label)
	}
	return list
}

func TestThroughputIsDrawnToScale(t *testing.T) {
	c := plot(throughput, time.Minute, 0, 256<<20, 64<<20)
	if got, want := c.Lines[0].Path, "M0 1000L500 0L1000 750h0"; got != want {
		t.Errorf("path %q, want %q", got, want)
	}
	if got, want := labels(c.YTicks), []string{"0 B/s", "64 MiB/s", "128 MiB/s", "192 MiB/s", "256 MiB/s"}; !slices.Equal(got, want) {
		t.Errorf("ticks %q, want %q", got, want)
	}
	if got, want := c.XTicks, []chartTick{{"50.0%", "12:01"}}; !slices.Equal(got, want) {
		t.Errorf("times %q, want %q", got, want)
	}
	if got := c.Lines[0].Latest; got != "64 MiB/s" {
		t.Errorf("latest %q, want 64 MiB/s", got)
	}
}

func TestLatencyIsLogarithmicAndGapsBreakTheLine(t *testing.T) {
	c := plot(latency, time.Minute, 1e5, 1e6, math.NaN(), 1e7, math.NaN())
	if got, want := c.Lines[0], (chartLine{Name: "a", Path: "M0 1000L250 500h0M750 0h0m-10 0h20", Latest: "–"}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got, want := labels(c.YTicks), []string{"100 µs", "1 ms", "10 ms"}; !slices.Equal(got, want) {
		t.Errorf("ticks %q, want %q", got, want)
	}
}

func TestAnHourOfSamplesIsMergedAndKeepsALatencySpike(t *testing.T) {
	values := slices.Repeat([]float64{1e5}, 3601)
	values[1234] = 1e9
	path := plot(latency, time.Second, values...).Lines[0].Path
	if n := strings.Count(path, "L"); n > chartColumns || n < chartColumns/2 || !strings.Contains(path, " 0L") {
		t.Errorf("%d segments, want about %d and one point at the top: %s", n, chartColumns, path)
	}
}

func TestAChartWithoutValuesHasAnAxis(t *testing.T) {
	for _, unit := range []chartUnit{throughput, latency} {
		if c := plot(unit, time.Minute, math.NaN(), math.NaN()); len(c.YTicks) < 3 || c.Lines[0].Path != "" {
			t.Errorf("unit %d: got %+v", unit, c)
		}
	}
}
