package share

import (
	"math"

	"strake/internal/qos"
	"strake/meta/qos/share/regulate"
)

// maxBoosted bounds the jobs that get a share of devices which they have not used lately.
const maxBoosted = 64

// load is the usage of a class, a tenant or a job over all devices.
type load struct {
	usage
	busiest qos.Rate // the highest rate that one device served
}

func (l *load) add(u usage) {
	l.usage = usage{l.wanted.Plus(u.wanted), l.served.Plus(u.served)}
	l.busiest = higher(l.busiest, u.served)
}

// of returns the load as a fraction of a reservation, in whichever unit comes closer to the reservation.
func (l *load) of(reserved qos.Rate) regulate.Usage {
	part := func(r qos.Rate) (most float64) {
		if reserved.Bytes > 0 {
			most = float64(r.Bytes) / float64(reserved.Bytes)
		}
		if reserved.Ops > 0 {
			most = max(most, float64(r.Ops)/float64(reserved.Ops))
		}
		return most
	}
	return regulate.Usage{Total: part(l.served), Busiest: part(l.busiest), Throttled: l.wanted.Bytes-l.served.Bytes >= minQueued}
}

// minQueued is the smoothed demand, in bytes, that remains two seconds after one small request was queued.
const minQueued = 256

func higher(a, b qos.Rate) qos.Rate {
	return qos.Rate{Bytes: max(a.Bytes, b.Bytes), Ops: max(a.Ops, b.Ops)}
}

// scaled rounds up, because a rate of 0 would mean that the unit is not set.
func scaled(r qos.Rate, fraction float64) qos.Rate {
	return qos.Rate{Bytes: int64(math.Ceil(float64(r.Bytes) * fraction)), Ops: int64(math.Ceil(float64(r.Ops) * fraction))}
}

// boosted returns a device's share of a reservation: its share by demand, or the minimum fraction b of the
// whole reservation if that is more.
func boosted(share, reserved qos.Rate, b regulate.Boost) qos.Rate {
	return higher(share, scaled(reserved, float64(b)))
}

// boost runs one control step for the reservations of classes and tenants.
func (s *Table) boost() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, d := range s.parts {
		s.parts[i].boost = d.boost.Next(d.load.of(d.reservation))
	}
}

// boost runs one control step for the reservations of jobs.
func (t *jobs) boost() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.boosted = nil
	for _, j := range t.byKey {
		j.boost = j.boost.Next(j.load.of(j.rate))
		if j.boost > 0 && len(t.boosted) < maxBoosted {
			t.boosted = append(t.boosted, j)
		}
	}
}
