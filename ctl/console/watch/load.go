package watch

import (
	"context"
	"time"

	"strake/client"
	"strake/ctl/activity"
)

// HistorySpan is how far back Load.History goes.
const HistorySpan = time.Hour

// Load is what the chunk servers did between the last two samples, as in `strake top`.
type Load struct {
	History    []Point // oldest first; the last one is the present
	Servers    map[uint64]Traffic
	Volumes    map[uint64]Traffic // only those that had requests
	Objectives []activity.Attainment
	Silent     int // servers that did not answer, and are not counted
}

// Traffic is bytes and requests per second at the chunk servers, with parity and cache hits.
type Traffic struct{ Read, Write, Ops float64 }

// Bytes returns the sum of both directions.
func (t Traffic) Bytes() float64 { return t.Read + t.Write }

// Point is the load of each class in the interval that ends at a time.
type Point struct {
	At      time.Time
	Classes []ClassLoad // in the order of their numbers
	Gap     bool        // there was no earlier sample to compare with, so the load is unknown
}

// ClassLoad is the load of one class in the whole cell.
type ClassLoad struct {
	Name   string
	Number uint32
	Traffic
	QueueP99, DeviceP99   time.Duration // 0 without requests
	DeviceTime, Throttled float64       // fractions of the time of all devices
}

// Latest returns the newest point.
func (l Load) Latest() Point {
	if len(l.History) == 0 {
		return Point{Gap: true}
	}
	return l.History[len(l.History)-1]
}

// Total returns the traffic of all classes.
func (p Point) Total() (t Traffic) {
	for _, c := range p.Classes {
		t = Traffic{t.Read + c.Read, t.Write + c.Write, t.Ops + c.Ops}
	}
	return t
}

// sampler turns successive samples into loads.
type sampler struct {
	cell     *client.Cell
	before   *activity.Sample // nil at first, and after an error
	history  []Point          // only appended to, because published loads share it
	restarts activity.Restarts
}

func (s *sampler) next(ctx context.Context) (Load, error) {
	before := s.before
	s.before = nil
	now, err := activity.TakeSample(ctx, s.cell)
	if err != nil {
		return Load{}, err
	}
	silent, err := countUnresponsive(now.Servers)
	if err != nil {
		return Load{}, err
	}
	load, point := Load{Objectives: now.Objectives(), Silent: silent}, Point{At: time.Now(), Gap: before == nil}
	if err := s.restarts.Mark(ctx, s.cell, load.Objectives); err != nil {
		return Load{}, err
	}
	if before != nil {
		rates := now.Since(before)
		point.Classes = classLoads(rates)
		load.Servers, load.Volumes = traffic(rates)
	}
	s.before, load.History = now, s.add(point)
	return load, nil
}

func (s *sampler) add(point Point) []Point {
	for s.history = append(s.history, point); point.At.Sub(s.history[0].At) > HistorySpan; {
		s.history = s.history[1:]
	}
	return s.history
}

// nextOfTenant is next for a tenant, which sees only the sum of its own traffic, and what its own clients measure.
func (s *sampler) nextOfTenant(ctx context.Context) (Load, error) {
	t, err := s.cell.LookUpTenant(ctx, s.cell.Tenant())
	if err != nil {
		return Load{}, err
	}
	objectives, err := activity.Objectives(ctx, s.cell)
	if err != nil {
		return Load{}, err
	}
	own := ClassLoad{Name: t.Name, Number: 2, Traffic: Traffic{Read: float64(t.Served.Bytes), Ops: float64(t.Served.Ops)}}
	return Load{History: s.add(Point{At: time.Now(), Classes: []ClassLoad{own}}), Objectives: objectives}, nil
}

// countUnresponsive counts the servers that did not answer. It returns an error if no server answered, or
// if one refused the credentials.
func countUnresponsive(servers []client.ServerFigures) (n int, _ error) {
	for i := range servers {
		if err := servers[i].Err; err != nil {
			n++
			if denied(err) || n == len(servers) {
				return n, err
			}
		}
	}
	return n, nil
}

func classLoads(r *activity.Rates) (list []ClassLoad) {
	micros := func(us float64) time.Duration { return time.Duration(us * float64(time.Microsecond)) }
	for _, c := range r.Classes {
		list = append(list, ClassLoad{Name: c.Class, Number: c.Number, Traffic: Traffic{c.ReadBytes, c.WroteBytes, c.Ops},
			QueueP99: micros(c.QueueP99), DeviceP99: micros(c.ServiceP99), DeviceTime: c.DeviceTime, Throttled: c.Throttled})
	}
	return list
}

func traffic(r *activity.Rates) (servers, volumes map[uint64]Traffic) {
	servers, volumes = map[uint64]Traffic{}, map[uint64]Traffic{}
	for _, s := range r.Servers {
		servers[s.Server] = Traffic{s.ReadMiB, s.WriteMiB, s.Ops} // despite their names, ReadMiB and WriteMiB hold bytes per second
	}
	for _, v := range r.Volumes {
		volumes[v.Volume] = Traffic{v.ReadBytes, v.WroteBytes, v.Ops}
	}
	return servers, volumes
}
