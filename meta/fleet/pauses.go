package fleet

import (
	"math"
	"time"

	"strake/internal/layout"
)

const (
	// A pause loses half of its weight in pauseHalfLife.
	pauseHalfLife = time.Minute
	// A server is flagged once its decayed count of pauses reaches minPauses, and pauseFactor times the
	// other servers' mean. The test is relative, because a leader that stalls sees a pause from every
	// server. A server is steady again once its count falls below steadyBelow.
	minPauses   = 5
	pauseFactor = 4
	steadyBelow = 2
)

// pauses finds the servers whose heartbeats stop repeatedly, although each pause may be too short to mark them down.
// Device probes miss these pauses, because a probe's latency excludes the time for which the process was
// paused.
type pauses struct {
	all      decayingCount
	byServer map[layout.ServerID]serverPauses
}

type serverPauses struct {
	decayingCount
	outlier bool
}

// add records that one of the cell's servers has ended a pause.
func (p *pauses) add(id layout.ServerID, servers int, now time.Time) {
	own := p.byServer[id]
	count, total := own.at(now)+1, p.all.at(now)+1
	outlier := count >= minPauses && count*float64(servers-1) > pauseFactor*max(total-count, 0)
	p.byServer[id] = serverPauses{decayingCount{count, now}, outlier || p.pausing(id, now)}
	p.all = decayingCount{total, now}
}

func (p *pauses) pausing(id layout.ServerID, now time.Time) bool {
	own := p.byServer[id]
	return own.outlier && own.at(now) >= steadyBelow
}

// decayingCount is a number of pauses as of some time.
type decayingCount struct {
	count float64
	asOf  time.Time
}

func (f decayingCount) at(now time.Time) float64 {
	return f.count * math.Exp2(-now.Sub(f.asOf).Seconds()/pauseHalfLife.Seconds())
}
