package chunkd

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// refusalsShownFor is how long after the last refused connection the cell's status warns of it.
const refusalsShownFor = 10 * time.Minute

// refusalCount tracks the count of refused connections. Only the goroutine that sends heartbeats uses it.
type refusalCount struct {
	total, forgotten uint64
	grewAt           time.Time
}

// recent records the current total. It returns how many connections were refused since the last quiet
// period, which is refusalsShownFor without a refusal.
func (r *refusalCount) recent(total uint64, now time.Time) uint64 {
	if now.Sub(r.grewAt) >= refusalsShownFor {
		r.forgotten = r.total
	}
	if total > r.total {
		r.total, r.grewAt = total, now
	}
	return r.total - r.forgotten
}

func (s *Server) refusalMetric() prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "strake_refused_connections_total",
		Help: "Data connections that were refused, or closed while in use, because the server had too many.",
	}, func() float64 { return float64(s.plane.Counters.Refused.Load()) })
}
