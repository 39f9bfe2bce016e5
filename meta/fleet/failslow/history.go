package failslow

import (
	"fmt"
	"math"
	"time"
)

const (
	// A probe loses half of its weight in historyHalfLife.
	historyHalfLife = time.Minute
	// A device stalls if at least minStalls of its probes were slow, and if that share is above
	// both minStallShare and stallFactor times the share on the other servers.
	minStalls     = 10
	minStallShare = 0.04
	stallFactor   = 4
)

// history counts a device's recent probes. It reveals a device that is slow only now and then.
type history struct {
	all, slow float64
	at        time.Duration
}

func (h *history) add(slow bool, now time.Duration) {
	weight := math.Exp2(-float64(now-h.at) / float64(historyHalfLife))
	h.all, h.slow, h.at = h.all*weight+1, h.slow*weight, now
	if slow {
		h.slow++
	}
}

// recentlySlow reports whether a probe was slow within about one half-life.
func (h *history) recentlySlow() bool { return h.slow >= 0.5 }

// stalls describes how a device stalls, or returns "" if its history is like that of the others.
func (h *history) stalls(others []*record) string {
	if h.slow < minStalls {
		return ""
	}
	baseline := history{all: 1, slow: 1} // A prior, in case the other devices have had only a few probes.
	for _, other := range others {
		baseline.all += other.history.all
		baseline.slow += other.history.slow
	}
	share := h.slow / h.all
	if share < max(minStallShare, stallFactor*baseline.slow/baseline.all) {
		return ""
	}
	return fmt.Sprintf("its own server: %.0f%% of its recent probes were slow, and %.0f%% of those of others", 100*share, 100*(baseline.slow-1)/baseline.all)
}
