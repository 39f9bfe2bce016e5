package readahead

import (
	"time"

	"strake/internal/layout"
)

const (
	// Widest bounds a wide window: 256 MiB, which is 5 ms of a link of 400 Gbit/s.
	Widest = 256 * Chunk
	// WideChunk is the unit of fetching in a wide window. It is a whole stripe of the default geometry,
	// so that decoding around a server takes one more unit instead of four.
	WideChunk = 4 * Chunk

	// A trial multiplies the window by step, and succeeds if the rate rises by the factor gain.
	step = 8
	gain = 1.1
	// warmUp is the start of a stream that is not measured, because connections open during it.
	warmUp = 16 * Chunk
	// shortestMeasurement is the smallest number of blocks over which a rate is measured.
	shortestMeasurement = 32 * Chunk
	// After a failed trial, the stream reads this multiple of the tried window before the next trial. The
	// pause is longer if the rate fell, as it does where the CPU is the limit.
	pauseAfterNoGain = 8
	pauseAfterLoss   = 64
	// A stream that has reached coreRate for each core of its process, in blocks per second, makes no further
	// trial. With TLS it then takes about a quarter of the CPU. Where the CPU is the limit, a trial costs a
	// copy and fresh memory, and its result is mostly noise.
	coreRate = 256 * Chunk
)

// growth finds a stream's wide window by trial. It measures the rate, tries larger windows, and keeps
// one only if the rate has risen. If a larger window leaves the rate unchanged, the trial continues with a
// still larger one, because a window may help only once it reaches the servers of the next segment.
//
// Other readers that start or widen can make a good window fail its trial. So the stream goes on measuring,
// and tries that window again if the rate falls below the rate of the failed trial. The zero value is a
// stream that has just begun.
type growth struct {
	// window is in use now. It is 0 while the stream has only its ordinary window.
	window layout.BlockCount
	// kept is the best window so far, and keptRate its rate. During a trial, window is larger.
	kept     layout.BlockCount
	keptRate float64
	peakRate float64
	// failed is the last window of a failed trial, and failedRate its rate. The next trial is due when the
	// stream has completed retryAt blocks.
	failed, retryAt layout.BlockCount
	failedRate      float64

	// The next measurement begins when the stream has completed from blocks, and covers at least length.
	from, length layout.BlockCount
	measuring    bool
	began        time.Duration
}

// progress describes a stream at one of its reads.
type progress struct {
	now       time.Duration
	completed layout.BlockCount // since its start
	inFlight  layout.BlockCount // what it keeps in flight without a wide window
	most      layout.BlockCount // the largest window that it may try
	cores     int
}

// advance begins or ends a measurement if that is due.
func (g *growth) advance(p progress) {
	switch {
	case !g.measuring && p.completed >= max(g.from, warmUp):
		g.measuring, g.from, g.began = true, p.completed, p.now
	case g.measuring && p.completed >= g.from+max(g.length, 2*p.inFlight, shortestMeasurement):
		rate := float64(p.completed-g.from) / max(p.now-g.began, 1).Seconds()
		former := g.window
		g.decide(rate, p)
		// The rate settles only when the reader has consumed the larger of the two windows.
		g.measuring, g.from = false, p.completed+max(former, g.window)
	}
}

// decide sets the next window, and the length of its measurement.
func (g *growth) decide(rate float64, p progress) {
	g.peakRate = max(g.peakRate, rate)
	switch tried := g.window > g.kept; {
	case tried && rate*gain < g.keptRate:
		g.fail(rate, p.completed+pauseAfterLoss*g.window)
	case tried && rate < gain*g.keptRate:
		if widened := g.widen(step*g.window, p); !widened {
			g.fail(rate, p.completed+pauseAfterNoGain*g.window)
		}
	case tried || p.completed >= g.retryAt:
		g.kept, g.keptRate, g.retryAt = g.window, rate, 0
		g.widen(step*max(g.window, p.inFlight), p)
	case rate*gain < g.failedRate:
		g.keptRate = rate
		g.widen(g.failed, p)
	}
	g.length = 2 * g.window
}

// widen switches to a larger window, capped at the stream's maximum, if that window is worth a trial. It
// reports whether it switched.
func (g *growth) widen(window layout.BlockCount, p progress) bool {
	current, next := max(g.window, p.inFlight), min(window, p.most, Widest)
	isLarger := next >= 2*current || next == Widest && next > current
	if !isLarger || g.peakRate >= float64(coreRate)*float64(p.cores) {
		return false
	}
	g.window = next
	return true
}

// fail ends a trial.
func (g *growth) fail(rate float64, retryAt layout.BlockCount) {
	g.failed, g.failedRate, g.retryAt = g.window, rate, retryAt
	g.window = g.kept
}
