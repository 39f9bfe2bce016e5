package mclock

import (
	"math/bits"
	"slices"
	"time"

	"strake/internal/qos"
)

// Cost is a linear model of the device time that a request uses, in nanoseconds per operation and
// per byte. It differs from latency, most of which is spent waiting for concurrent requests.
type Cost struct {
	ReadOp, ReadByte, WriteOp, WriteByte float64
}

// initialCost describes a mid-range flash device. It applies until the first measurement.
var initialCost = Cost{ReadOp: 20e3, ReadByte: 0.5, WriteOp: 20e3, WriteByte: 1}

// The estimates stay within these bounds, which range from memory to a failing disk.
const (
	minOpCost, maxOpCost     = 100, 200e6
	minByteCost, maxByteCost = 0.005, 2e3
	maxSizeFactor            = 4
)

const (
	// A sample is a period of saturation, and the requests that completed in it. It has a minimum
	// duration. It also has at least three times as many requests as are in flight, because the requests at
	// its start and end straddle two samples. Its length varies by a factor of up to sampleSpread: fair
	// queueing mixes sizes in a fixed pattern, and samples that were in phase with that pattern would all
	// be alike.
	minSampleTime     = 100 * time.Microsecond
	minSampleRequests = 4
	sampleSpread      = 8
	// dither is the number of eighths by which a sample overcharges some sizes and undercharges
	// others. The costs of different sizes can be separated only if their mix varies. Shares even
	// out over a few samples.
	dither = 4
	// learnRate is the fraction of the prediction error that one sample corrects. maxStep bounds
	// the factor of each correction, so that an outlier such as a stall does little harm.
	learnRate = 0.3
	maxStep   = 1.5
	// sizeFactorDecay is the fraction by which each sample moves a size's factor towards 1, so that
	// the factors keep only what the linear model cannot explain.
	sizeFactorDecay = 1. / 512
)

// sizes is the number of size buckets: up to 4 KiB, up to 8 KiB, and so on to 16 MiB.
const sizes = 13

// sizeOf returns a request's size bucket.
func sizeOf(bytes int) int { return min(bits.Len(uint(max(bytes-1, 0))>>12), sizes-1) }

// kindOf returns the array index for reads or for writes.
func kindOf(write bool) int {
	if write {
		return 1
	}
	return 0
}

// costs estimates a device's Cost from its traffic. A device is saturated when its queue is full
// and more requests are waiting. The elapsed time then equals the total cost of the requests that
// complete, however they overlap. Other periods say nothing about cost, and are ignored.
//
// After each sample, every coefficient is corrected in proportion to its part in the prediction.
// This is normalized least mean squares, with bounded multiplicative steps that keep the
// coefficients positive.
//
// Real devices are not linear: many take the longer of the time per operation and the transfer
// time. Each size bucket therefore has a factor that multiplies the linear model. The factor is 1
// for a size that was never seen.
type costs struct {
	// These are the model's coefficients, indexed by kindOf and sizeOf.
	op, byte   [2]float64
	sizeFactor [2][sizes]float64

	// The remaining fields describe the current sample.
	elapsed   time.Duration // the saturated time so far
	since     time.Duration // when elapsed was last updated, or -1 if the device is not saturated
	completed [2][sizes]work
	requests  int    // the number of requests in completed
	random    uint32 // pseudorandom bits that choose the sample's length and its dither
}

// work totals the requests of one kind and size that completed in a sample.
type work struct{ ops, bytes float64 }

// capacity returns the device's bytes per second for the largest requests, and its operations per
// second for the smallest. Each is the lower of the rates for reads and for writes.
func (c *costs) capacity() qos.Rate {
	slower := func(n int) time.Duration { return max(c.of(false, n), c.of(true, n)) }
	return qos.Rate{Bytes: int64(MaxQuantum * time.Second / slower(MaxQuantum)), Ops: int64(time.Second / slower(4096))}
}

func newCosts(first Cost) costs {
	c := costs{op: [2]float64{first.ReadOp, first.WriteOp}, byte: [2]float64{first.ReadByte, first.WriteByte}, since: -1}
	for kind := range c.sizeFactor {
		for size := range c.sizeFactor[kind] {
			c.sizeFactor[kind][size] = 1
		}
	}
	return c
}

// linear returns the model without its size factors.
func (c *costs) linear() Cost { return Cost{c.op[0], c.byte[0], c.op[1], c.byte[1]} }

// of returns the estimated cost of one request.
func (c *costs) of(write bool, bytes int) time.Duration {
	k := kindOf(write)
	return max(1, time.Duration((c.op[k]+c.byte[k]*float64(bytes))*c.sizeFactor[k][sizeOf(bytes)]))
}

// ofRequest is like of, but a bundle costs as much as its reads would one by one.
func (c *costs) ofRequest(r *Request) time.Duration {
	n := r.deviceOps()
	return time.Duration(n) * c.of(r.Write, r.Bytes/n)
}

// charged returns the amount to charge to a request's flow: the request's cost, with the current sample's
// dither.
func (c *costs) charged(r *Request) int64 {
	if c.random>>(kindOf(r.Write)*sizes+sizeOf(r.Bytes))&1 == 0 {
		return int64(r.cost) * (8 - dither) / 8
	}
	return int64(r.cost) * (8 + dither) / 8
}

// setSaturated adds any saturated time up to now to the sample, and records whether the device is
// saturated from now on.
func (c *costs) setSaturated(now time.Duration, saturated bool) {
	if c.since >= 0 {
		c.elapsed += now - c.since
		c.since = now
	}
	if !saturated {
		c.since = -1
	} else if c.since < 0 {
		c.since = now
	}
}

// done records a completed request. It reports whether that ended a sample and updated the model.
func (c *costs) done(now time.Duration, width int, r *Request) (updated bool) {
	if c.since < 0 {
		return false
	}
	c.setSaturated(now, true)
	w := &c.completed[kindOf(r.Write)][sizeOf(r.Bytes/r.deviceOps())]
	w.ops += float64(r.deviceOps())
	w.bytes += float64(r.Bytes)
	c.requests++
	stretch := 1 + int(c.random>>29)%sampleSpread
	if c.elapsed < minSampleTime*time.Duration(stretch) || c.requests < stretch*max(minSampleRequests, 3*width) {
		return false
	}
	c.update()
	c.elapsed, c.completed, c.requests = 0, [2][sizes]work{}, 0
	c.random = c.random*1664525 + 1013904223
	return true
}

// skipInterval leaves the time since the last event out of the sample, because the device spent it
// on work that the model does not count.
func (c *costs) skipInterval(now time.Duration) {
	if c.since >= 0 {
		c.since = now
	}
}

// update corrects the linear model and the size factors, each by a part of the prediction error.
func (c *costs) update() {
	var ops, bytes [2]float64
	var parts [2][sizes]float64
	var sum, squaresOfLine, squaresOfSizes float64
	for k := range c.completed {
		for s, w := range c.completed[k] {
			o, b := c.op[k]*w.ops*c.sizeFactor[k][s], c.byte[k]*w.bytes*c.sizeFactor[k][s]
			ops[k], bytes[k], parts[k][s] = ops[k]+o, bytes[k]+b, o+b
			squaresOfSizes += parts[k][s] * parts[k][s]
		}
		sum += ops[k] + bytes[k]
		squaresOfLine += ops[k]*ops[k] + bytes[k]*bytes[k]
	}
	correction := learnRate * (float64(c.elapsed) - sum)
	for k := range c.completed {
		correct(&c.op[k], correction*ops[k]/squaresOfLine, minOpCost, maxOpCost)
		correct(&c.byte[k], correction*bytes[k]/squaresOfLine, minByteCost, maxByteCost)
		for s, p := range parts[k] {
			if p > 0 {
				correct(&c.sizeFactor[k][s], correction*p/squaresOfSizes, 1.0/maxSizeFactor, maxSizeFactor)
				c.sizeFactor[k][s] += (1 - c.sizeFactor[k][s]) * sizeFactorDecay
			}
		}
	}
}

// correct changes a coefficient by a fraction of its value, within maxStep and the given bounds.
func correct(coefficient *float64, fraction, lower, upper float64) {
	step := min(max(1+fraction, 1/maxStep), maxStep)
	*coefficient = min(max(*coefficient*step, lower), upper)
}

// latency tracks how long requests of one kind and size take at the device.
type latency struct {
	// average is a moving average of all requests.
	average time.Duration
	// unloaded is the median of recentUnloaded, or 0 if it is unknown.
	unloaded time.Duration
	// best tracks a low percentile: the requests that did not wait for a CPU. 0 means unknown.
	best time.Duration
	// seen counts the requests, and stops at warmupRequests.
	seen int
	// at is when the latest request completed.
	at time.Duration
	// recentUnloaded holds the latencies of the latest requests that had the device to themselves, with the
	// newest last. Unused elements are 0.
	recentUnloaded [unloadedSamples]time.Duration
}

// warmupRequests is the number of requests after which a slow first one no longer affects best.
const warmupRequests = 64

// observe records a request's latency. A faster request lowers best quickly, but a slower one
// raises it only by a small step, however slow it was. So best settles where few requests are
// faster.
func (l *latency) observe(d time.Duration) {
	smooth(&l.average, d)
	l.seen = min(l.seen+1, warmupRequests)
	if l.best == 0 || d < l.best {
		smooth(&l.best, d)
	} else {
		l.best = min(d, l.best+l.best/64+1)
	}
}

// unloadedSamples is the number of requests over which the median latency.unloaded is taken.
const unloadedSamples = 5

// observeUnloaded records the latency of a request that had the device to itself. It uses a median,
// because one stall would inflate an average, and the queue depth would then grow until all
// requests were that slow.
func (l *latency) observeUnloaded(d time.Duration) {
	copy(l.recentUnloaded[:], l.recentUnloaded[1:])
	l.recentUnloaded[unloadedSamples-1] = max(1, d)
	sorted := l.recentUnloaded
	slices.Sort(sorted[:])
	unused, _ := slices.BinarySearch(sorted[:], 1)
	l.unloaded = sorted[(unused+unloadedSamples-1)/2]
}

// smooth moves an average an eighth of the way to a sample.
func smooth(old *time.Duration, sample time.Duration) {
	if *old == 0 {
		*old = sample
		return
	}
	*old += (sample - *old) / 8
}
