package qos

import (
	"slices"
	"sync"
	"time"
)

// phase is what the applications saw during one kind of load. A nil phase records nothing.
type phase struct {
	name  string
	began time.Time
	took  time.Duration
	bytes int64
	// readLoads has the percentage of its read rate that each drive has delivered.
	readLoads []float64

	// mu guards the fields below while the scene runs.
	mu sync.Mutex
	// all has each inference client's latencies, and firstSecond those of the reads that were due in the first second.
	all, firstSecond [inferenceClients][]time.Duration
	// bySecond has the latencies of both clients, by the second in which the reads were due.
	bySecond map[time.Duration][]time.Duration
	// The accelerators have computed, and waited for data, for so long.
	computed, waited time.Duration
}

// addRead records a read that has just ended.
func (p *phase) addRead(client int, due time.Time) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.all[client] = append(p.all[client], time.Since(due))
	second := due.Sub(p.began).Truncate(time.Second)
	p.bySecond[second] = append(p.bySecond[second], time.Since(due))
	if second == 0 {
		p.firstSecond[client] = append(p.firstSecond[client], time.Since(due))
	}
}

func (p *phase) addStep(computed, waited time.Duration) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.computed += computed
	p.waited += waited
}

// rate returns the MiB a second that the phase's own work has moved.
func (p *phase) rate() float64 { return float64(p.bytes) / mib / p.took.Seconds() }

// worstSecond returns the highest p99 of a whole second.
func (p *phase) worstSecond() (worst float64) {
	for second, latencies := range p.bySecond {
		if second+time.Second <= p.took {
			worst = max(worst, p99(latencies))
		}
	}
	return worst
}

// p99 returns the 99th percentile in milliseconds.
func p99(latencies []time.Duration) float64 {
	sorted := slices.Sorted(slices.Values(latencies))
	return 1000 * sorted[len(sorted)*99/100].Seconds()
}

// percentBusy returns the utilization of the accelerators.
func percentBusy(phases ...*phase) float64 {
	var computed, waited time.Duration
	for _, p := range phases {
		computed += p.computed
		waited += p.waited
	}
	return 100 * computed.Seconds() / (computed + waited).Seconds()
}
