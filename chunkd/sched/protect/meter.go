package protect

import (
	"time"

	"strake/chunkd/sched"
	"strake/chunkd/sched/mclock"
	"strake/internal/layout"
	"strake/internal/qos"
)

// meter turns the schedulers' totals into the load of each class. The zero value is ready.
type meter struct {
	totals map[deviceFlow]total // nil before the first reading
	at     time.Time
}

type deviceFlow struct {
	device int
	key    mclock.Key
}

type total struct {
	served    qos.Rate
	written   int64
	throttled time.Duration
}

// read returns the loads since the previous reading. The first reading returns nil.
func (m *meter) read(now time.Time, devices []*sched.QoS) map[layout.Class]qos.Load {
	before, seconds := m.totals, now.Sub(m.at).Seconds()
	m.totals, m.at = map[deviceFlow]total{}, now
	for i, d := range devices {
		for _, f := range d.Stats().Flows {
			if f.Key != sched.OwnKey && f.Key != sched.TrialKey && f.Key != sched.UrgentKey {
				served := f.Hits.Plus(qos.Rate{Bytes: int64(f.ReadBytes + f.WroteBytes), Ops: int64(f.Reads + f.Writes)})
				m.totals[deviceFlow{i, f.Key}] = total{served, int64(f.WroteBytes), f.Throttled}
			}
		}
	}
	if before == nil {
		return nil
	}
	loads := map[layout.Class]qos.Load{}
	for flow, is := range m.totals {
		was := before[flow]
		work := int64(float64(qos.Work(qos.Rate{Bytes: is.served.Bytes - was.served.Bytes, Ops: is.served.Ops - was.served.Ops})) / seconds)
		if work > 0 {
			written := int64(float64(max(0, is.written-was.written)) / seconds)
			load := qos.Load{Work: work, Busiest: work, Throttled: is.throttled > was.throttled, Written: written}
			loads[flow.key.Class] = loads[flow.key.Class].Plus(load)
		}
	}
	return loads
}
