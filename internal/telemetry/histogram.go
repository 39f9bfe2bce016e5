package telemetry

import (
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// schema is the resolution of the native histograms: two buckets for each doubling, like the devices' own histograms.
const schema = 1

// Each classic bucket is a time series, so there are few. Their bounds double from firstBound
// to coarseFrom, and then quadruple up to lastBound. All are bounds of the source buckets
// too, so the counts are exact.
const (
	firstBound = 32 * time.Microsecond
	coarseFrom = time.Microsecond << 16 // 66 ms
	lastBound  = time.Microsecond << 24 // 17 s
)

// Histogram converts counts by bucket to a histogram in seconds. end returns the upper bound of each bucket. The result
// has classic buckets, which every Prometheus reads, and the finer native ones. A source bucket is added to the native
// bucket that holds its midpoint, so it is at most half a bucket off.
func Histogram(desc *prometheus.Desc, counts []uint64, sum time.Duration, end func(i int) time.Duration, labels ...string) prometheus.Metric {
	buckets, total := map[int]int64{}, uint64(0)
	begin := time.Duration(0)
	for i, n := range counts {
		to := end(i)
		if n > 0 {
			middle := math.Sqrt(max(begin.Seconds(), 1e-7) * to.Seconds())
			buckets[int(math.Ceil(math.Log2(middle)*(1<<schema)))] += int64(n)
			total += n
		}
		begin = to
	}
	m, err := prometheus.NewConstNativeHistogram(desc, total, sum.Seconds(), buckets, nil, 0, schema, 0, time.Time{}, labels...)
	if err != nil {
		return prometheus.NewInvalidMetric(desc, err)
	}
	return dualHistogram{m, classicBuckets(counts, end)}
}

// classicBuckets returns the cumulative counts at the classic bounds.
func classicBuckets(counts []uint64, end func(i int) time.Duration) (list []*dto.Bucket) {
	i, below := 0, uint64(0)
	for bound := firstBound; bound <= lastBound; bound *= 2 {
		for ; i < len(counts) && end(i) <= bound; i++ {
			below += counts[i]
		}
		// Duration.Seconds rounds twice, which can show in the label le.
		list = append(list, &dto.Bucket{UpperBound: new(float64(bound) / float64(time.Second)), CumulativeCount: new(below)})
		if bound >= coarseFrom {
			bound *= 2
		}
	}
	return list
}

// dualHistogram adds classic buckets to a native histogram.
type dualHistogram struct {
	prometheus.Metric
	classic []*dto.Bucket
}

// Write implements prometheus.Metric.
func (h dualHistogram) Write(out *dto.Metric) error {
	if err := h.Metric.Write(out); err != nil {
		return err
	}
	out.Histogram.Bucket = h.classic
	return nil
}
