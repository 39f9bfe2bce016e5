package console

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"strake/ctl/console/watch"
)

const (
	// chartedClasses is the number of colors. With more classes, charts show the busiest.
	chartedClasses = 8
	busiestVolumes = 10
	// minSpan is the least time that a chart covers. It grows with the history, up to its range.
	minSpan = time.Minute
)

var ranges = []struct {
	name, label string
	span        time.Duration
}{{"5m", "5 min", 5 * time.Minute}, {"15m", "15 min", 15 * time.Minute}, {"1h", "1 hour", watch.HistorySpan}}

// metrics are the charts, and how each gets its value from the load of a class.
var metrics = []struct {
	title, about string
	unit         chartUnit
	value        func(watch.ClassLoad) float64
}{
	{"Throughput", "reads and writes, with parity", throughput, watch.ClassLoad.Bytes},
	{"Queue p99", "wait for a device", latency, func(c watch.ClassLoad) float64 { return float64(c.QueueP99) }},
	{"Device p99", "time at the device", latency, func(c watch.ClassLoad) float64 { return float64(c.DeviceP99) }},
}

type titledChart struct {
	Title, About string
	chart
}

type performance struct {
	Ranges  []link
	Charts  []titledChart
	Busiest []volumeRow
}

func performanceView(p *page) any {
	var view performance
	chosen := ranges[0]
	for _, r := range ranges {
		if r.name == p.Param("range") {
			chosen = r
		}
	}
	for _, r := range ranges {
		view.Ranges = append(view.Ranges, link{r.label, p.with("range", r.name), r == chosen})
	}
	busy := filter(p.volumes(), func(v volumeRow) bool { return v.Traffic.Ops > 0 })
	slices.SortStableFunc(busy, func(a, b volumeRow) int { return cmp.Compare(b.Traffic.Bytes(), a.Traffic.Bytes()) })
	view.Charts, view.Busiest = p.charts(chosen.span), head(busy, busiestVolumes)
	return view
}

// charts returns a chart of each metric over the span before the newest sample.
func (p *page) charts(span time.Duration) (list []titledChart) {
	points := p.Load.Value.History
	if len(points) == 0 {
		return nil
	}
	to := points[len(points)-1].At
	points = filter(points, func(pt watch.Point) bool { return to.Sub(pt.At) <= span })
	from := to.Add(-max(to.Sub(points[0].At), minSpan))
	var times []time.Time
	for _, pt := range points {
		times = append(times, pt.At)
	}
	classes := busiestClasses(points)
	for _, m := range metrics {
		var series []chartSeries
		for _, c := range classes {
			series = append(series, chartSeries{Name: c.Name, Color: classColor(c.Number), Values: values(points, c.Number, m.unit, m.value)})
		}
		list = append(list, titledChart{m.title, m.about, newChart(m.unit, from, to, times, series)})
		if p.Tenant != "" {
			break // a tenant sees only the throughput chart
		}
	}
	return list
}

// values returns one metric of one class. An idle class has a throughput of zero, but no latency.
func values(points []watch.Point, class uint32, unit chartUnit, value func(watch.ClassLoad) float64) []float64 {
	list := make([]float64, len(points))
	for i, pt := range points {
		if k := slices.IndexFunc(pt.Classes, func(c watch.ClassLoad) bool { return c.Number == class }); k >= 0 {
			list[i] = value(pt.Classes[k])
		}
		if pt.Gap || unit == latency && list[i] == 0 {
			list[i] = math.NaN()
		}
	}
	return list
}

// busiestClasses returns the classes that had the most requests, in the order of their numbers.
func busiestClasses(points []watch.Point) []watch.ClassLoad {
	sums := map[uint32]watch.ClassLoad{}
	for _, pt := range points {
		for _, c := range pt.Classes {
			if c.Ops > 0 {
				c.Ops += sums[c.Number].Ops
				sums[c.Number] = c
			}
		}
	}
	byNumber := func(a, b watch.ClassLoad) int { return cmp.Compare(a.Number, b.Number) }
	list := slices.SortedFunc(maps.Values(sums), func(a, b watch.ClassLoad) int { return cmp.Or(cmp.Compare(b.Ops, a.Ops), byNumber(a, b)) })
	list = head(list, chartedClasses)
	slices.SortFunc(list, byNumber)
	return list
}
