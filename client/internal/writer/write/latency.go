package write

import (
	"time"

	"strake/internal/latency"
)

const (
	latencyAge = 10 * time.Second // samples lose half their weight in this time
	minSamples = 16               // samples needed to estimate the p99
	lateFactor = 4                // a reply is late after this many times the recent p99
)

// replyTimes tracks how long a server takes to answer one kind of request.
type replyTimes struct {
	recent  latency.Histogram
	decayed time.Duration // when recent last decayed for its age
}

func (l *replyTimes) add(now, d time.Duration) {
	if now-l.decayed > latencyAge {
		l.recent.Decay()
		l.decayed = now
	}
	l.recent.Add(d)
}

// p99 is 0 while there are too few samples.
func (l *replyTimes) p99() time.Duration {
	if l.recent.Len() < minSamples {
		return 0
	}
	return l.recent.P99()
}

// limit is how long a reply may take before it is late.
func (l *replyTimes) limit() time.Duration {
	p := l.p99()
	if p == 0 {
		return MaxLate
	}
	return min(max(lateFactor*p, MinLate), MaxLate)
}
