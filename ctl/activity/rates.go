package activity

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"strake/client"
	"strake/internal/layout"
	"strake/proto/filespb"
	"strake/proto/pb"
)

// ClassRate is the activity of a class between two samples, on all devices or on one.
type ClassRate struct {
	Class       string  `json:"class"`
	Number      uint32  `json:"number"`
	Server      uint64  `json:"server,omitempty"`
	Device      uint64  `json:"device,omitempty"`
	ReadBytes   float64 `json:"read_bytes_per_s"`
	WroteBytes  float64 `json:"write_bytes_per_s"`
	Ops         float64 `json:"ops_per_s"`
	QueueP50    float64 `json:"queue_p50_us"`
	QueueP99    float64 `json:"queue_p99_us"`
	QueueP999   float64 `json:"queue_p999_us"`
	ServiceP50  float64 `json:"service_p50_us"`
	ServiceP99  float64 `json:"service_p99_us"`
	ServiceP999 float64 `json:"service_p999_us"`
	Gated       float64 `json:"gated_per_s"`  // writes that waited before their payload was read
	GateMean    float64 `json:"gate_mean_us"` // how long those writes waited
	Throttled   float64 `json:"throttled"`    // fraction of the time, averaged over the devices
	DeviceTime  float64 `json:"device_time"`  // fraction of all devices' time
	Waiting     int     `json:"waiting"`
	Refused     float64 `json:"refused_per_s"`
	Reserved    int64   `json:"reserved_bytes_per_s"` // reserved cell-wide by the class and its jobs
	Limit       int64   `json:"limit_bytes_per_s"`    // cell-wide limit for each tenant

	queue, service []uint64
	gateTime       float64 // us per second
}

// ServerRate is what a server did between two samples.
type ServerRate struct {
	Server    uint64  `json:"server"`
	State     string  `json:"state"`
	ReadMiB   float64 `json:"read_bytes_per_s"`
	WriteMiB  float64 `json:"write_bytes_per_s"`
	Ops       float64 `json:"ops_per_s"`
	Network   float64 `json:"network_bytes_per_s"` // the whole machine's traffic in the busier direction
	Link      uint64  `json:"link_bytes_per_s"`    // 0 means unknown
	GC        float64 `json:"gc_pauses"`           // fraction of the time
	RoundTrip float64 `json:"round_trip_us"`       // latency of a request to the server's control plane
	Running   int     `json:"running"`
	Waiting   int     `json:"waiting"`
	Width     int     `json:"width"`
	Error     string  `json:"error,omitempty"`
}

// VolumeRate is the activity of a volume between two samples.
type VolumeRate struct {
	Volume     uint64  `json:"volume"`
	Name       string  `json:"name,omitempty"`
	ReadBytes  float64 `json:"read_bytes_per_s"`
	WroteBytes float64 `json:"write_bytes_per_s"`
	Ops        float64 `json:"ops_per_s"`
	P50        float64 `json:"p50_us"` // latency of the volume's requests at the chunk servers, from receipt to reply
	P99        float64 `json:"p99_us"`
	P999       float64 `json:"p999_us"`

	times []uint64
}

// Rates is all activity between two samples.
type Rates struct {
	Seconds float64      `json:"seconds"`
	Classes []ClassRate  `json:"classes"`
	Servers []ServerRate `json:"servers"`
	Volumes []VolumeRate `json:"volumes"`
	// Calibrating is the fraction of all devices' time that was spent on calibration. It counts toward their
	// servers, but not toward any class.
	Calibrating float64 `json:"calibrating"`

	PerDevice []ClassRate `json:"-"`
}

// Sample is a snapshot of the counters of all servers.
type Sample struct {
	At        time.Time
	Servers   []client.ServerFigures
	Classes   map[uint32]BookedClass
	Volumes   map[uint64]string
	countedAs map[uint64]uint64 // maps a former ID to the volume's ID, and a data volume's ID to its file system's

	Enforcements []client.Enforcement
	reported     *pb.GetClientLatencyReply
}

// addDataVolumes makes the requests to a file system's data volumes count toward the file system.
func (l *Sample) addDataVolumes(ctx context.Context, cell *client.Cell) error {
	reply, err := cell.Internal().Files().Meta().ListFileSystems(ctx, &filespb.ListFileSystemsRequest{})
	for _, fs := range reply.GetFileSystems() {
		for _, id := range fs.DataVolumeIds {
			l.countedAs[id] = fs.Id
		}
	}
	return err
}

// TakeSample asks the cell for everything that is needed to compute rates.
func TakeSample(ctx context.Context, cell *client.Cell) (*Sample, error) {
	l := &Sample{Classes: map[uint32]BookedClass{}, Volumes: map[uint64]string{}, countedAs: map[uint64]uint64{}}
	classes, err := cell.Classes(ctx)
	if err != nil {
		return nil, err
	}
	jobs, _, err := cell.Reservations(ctx, "")
	if err != nil {
		return nil, err
	}
	for _, c := range classes {
		l.Classes[c.Number] = Booked(c, jobs)
	}
	volumes, err := cell.Volumes(ctx, "", false)
	if err != nil {
		return nil, err
	}
	for _, v := range volumes {
		l.Volumes[v.ID] = v.Name
		for _, id := range v.FormerIDs {
			l.countedAs[id] = v.ID
		}
	}
	if slices.ContainsFunc(volumes, func(v client.VolumeInfo) bool { return v.FileSystem }) {
		if err := l.addDataVolumes(ctx, cell); err != nil {
			return nil, err
		}
	}
	if slices.ContainsFunc(classes, func(c client.Class) bool { return c.Enforce }) {
		if l.Enforcements, err = cell.Enforcements(ctx); err != nil {
			return nil, err
		}
	}
	l.reported, err = clientLatency(ctx, cell)
	if err != nil {
		return nil, err
	}
	l.Servers, err = cell.Figures(ctx)
	l.At = time.Now()
	return l, err
}

// Since computes the rates between an earlier sample and l. A counter that has decreased, because its server
// restarted, counts from 0. A server without counters in the earlier sample has no rates yet.
func (l *Sample) Since(before *Sample) *Rates {
	r := &Rates{Seconds: max(l.At.Sub(before.At).Seconds(), 1e-3)}
	classes, volumes, devices := map[uint32]*ClassRate{}, map[uint64]*VolumeRate{}, 0
	for i := range l.Servers {
		now := &l.Servers[i]
		was := now
		if k := slices.IndexFunc(before.Servers, func(s client.ServerFigures) bool { return s.Server.ID == now.Server.ID }); k >= 0 && before.Servers[k].Err == nil {
			was = &before.Servers[k]
		}
		s := ServerRate{Server: now.Server.ID, State: now.Server.State, RoundTrip: micro(now.RoundTrip), Link: now.Link}
		if now.Err != nil {
			s.Error = now.Err.Error()
		}
		s.Network = max(per(now.NetworkIn, was.NetworkIn, r.Seconds), per(now.NetworkOut, was.NetworkOut, r.Seconds))
		s.GC = per(uint64(now.GCPauses), uint64(was.GCPauses), r.Seconds) / 1e9
		for _, d := range now.Devices {
			s.Running, s.Waiting, s.Width = s.Running+d.Running, s.Waiting+d.Waiting, s.Width+d.Width
		}
		devices += len(now.Devices)
		for _, one := range l.onDevices(now, was, r.Seconds) {
			s.ReadMiB, s.WriteMiB, s.Ops = s.ReadMiB+one.ReadBytes, s.WriteMiB+one.WroteBytes, s.Ops+one.Ops
			if one.Number == 0 {
				r.Calibrating += one.DeviceTime
				continue
			}
			if classes[one.Number] == nil {
				classes[one.Number] = &ClassRate{Class: one.Class, Number: one.Number}
			}
			classes[one.Number].add(one)
			one.finish(now.BucketEnds, 1)
			r.PerDevice = append(r.PerDevice, one)
		}
		l.volumesSince(volumes, now, was, r.Seconds)
		r.Servers = append(r.Servers, s)
	}
	r.finish(classes, volumes, devices, l)
	return r
}

// onDevices returns the activity of each class on each of a server's devices, summed over all tenants.
func (l *Sample) onDevices(now, was *client.ServerFigures, seconds float64) (list []ClassRate) {
	for _, c := range now.Classes {
		one := l.classSince(c, was, seconds)
		one.Server = now.Server.ID
		if k := slices.IndexFunc(list, func(o ClassRate) bool { return o.Number == one.Number && o.Device == one.Device }); k >= 0 {
			list[k].add(one)
			continue
		}
		list = append(list, one)
	}
	capTimeFractions(list)
	return list
}

// capTimeFractions caps the fractions of a device's time at 1. The classes' sum can exceed that, because
// costs are estimates that may be too high, and because several tenants may be throttled at the same time.
func capTimeFractions(list []ClassRate) {
	busy := map[uint64]float64{}
	for _, c := range list {
		busy[c.Device] += c.DeviceTime
	}
	for i := range list {
		c := &list[i]
		c.DeviceTime, c.Throttled = c.DeviceTime/max(1, busy[c.Device]), min(1, c.Throttled)
	}
}

func (r *Rates) finish(classes map[uint32]*ClassRate, volumes map[uint64]*VolumeRate, devices int, l *Sample) {
	r.Calibrating /= float64(max(1, devices))
	var ends []time.Duration
	for _, s := range l.Servers {
		if len(s.BucketEnds) > 0 {
			ends = s.BucketEnds
		}
	}
	for _, c := range classes {
		// The devices' shares do not add up to these values: they are reported once per tenant, and they
		// shift while the servers are being queried.
		b := l.Classes[c.Number]
		c.Reserved, c.Limit = b.Reservation.Bytes+b.ByJobs.Bytes, b.Limit.Bytes
		c.finish(ends, devices)
		r.Classes = append(r.Classes, *c)
	}
	for _, v := range volumes {
		if v.Ops > 0 {
			v.P50, v.P99, v.P999 = quantile(v.times, ends, 0.5), quantile(v.times, ends, 0.99), quantile(v.times, ends, 0.999)
			r.Volumes = append(r.Volumes, *v)
		}
	}
	slices.SortFunc(r.Classes, func(a, b ClassRate) int { return cmp.Compare(a.Number, b.Number) })
	slices.SortFunc(r.Volumes, func(a, b VolumeRate) int {
		return cmp.Or(-cmp.Compare(a.ReadBytes+a.WroteBytes, b.ReadBytes+b.WroteBytes), cmp.Compare(a.Volume, b.Volume))
	})
}

// classSince returns one tenant's activity in a class on one device.
func (l *Sample) classSince(c client.ClassFigures, before *client.ServerFigures, seconds float64) ClassRate {
	was := client.ClassFigures{}
	for _, o := range before.Classes {
		if o.Device == c.Device && o.Class == c.Class && o.Tenant == c.Tenant {
			was = o
		}
	}
	name := l.Classes[c.Class].Name
	if name == "" {
		name = fmt.Sprintf("class-%d", c.Class)
	}
	return ClassRate{Class: name, Number: c.Class, Device: c.Device, Waiting: c.Waiting,
		ReadBytes: per(c.ReadBytes, was.ReadBytes, seconds), WroteBytes: per(c.WroteBytes, was.WroteBytes, seconds),
		Ops: per(c.Reads+c.Writes, was.Reads+was.Writes, seconds), Refused: per(c.Late+c.Refused, was.Late+was.Refused, seconds),
		Throttled: per(uint64(c.Throttled), uint64(was.Throttled), seconds) / 1e9, DeviceTime: per(uint64(c.DeviceTime), uint64(was.DeviceTime), seconds) / 1e9,
		Gated: per(c.Gated, was.Gated, seconds), gateTime: per(uint64(c.GateTime), uint64(was.GateTime), seconds) / 1e3,
		queue: subtractCounts(c.Queue, was.Queue), service: subtractCounts(c.Service, was.Service)}
}

func (l *Sample) volumesSince(into map[uint64]*VolumeRate, now, was *client.ServerFigures, seconds float64) {
	for _, v := range now.Volumes {
		old := client.VolumeFigures{}
		for _, o := range was.Volumes {
			if o.Volume == v.Volume {
				old = o
			}
		}
		id := cmp.Or(l.countedAs[v.Volume], v.Volume)
		if into[id] == nil {
			into[id] = &VolumeRate{Volume: id, Name: l.Volumes[id]}
		}
		r := into[id]
		r.ReadBytes += per(v.ReadBytes, old.ReadBytes, seconds)
		r.WroteBytes += per(v.WroteBytes, old.WroteBytes, seconds)
		r.Ops += per(v.Reads+v.Writes, old.Reads+old.Writes, seconds)
		r.times = addCounts(r.times, subtractCounts(v.Times, old.Times))
	}
}

// add adds what another tenant or device did.
func (c *ClassRate) add(o ClassRate) {
	c.ReadBytes, c.WroteBytes, c.Ops, c.Refused = c.ReadBytes+o.ReadBytes, c.WroteBytes+o.WroteBytes, c.Ops+o.Ops, c.Refused+o.Refused
	c.Throttled, c.DeviceTime, c.Waiting = c.Throttled+o.Throttled, c.DeviceTime+o.DeviceTime, c.Waiting+o.Waiting
	c.Gated, c.gateTime = c.Gated+o.Gated, c.gateTime+o.gateTime
	c.queue, c.service = addCounts(c.queue, o.queue), addCounts(c.service, o.service)
}

// finish computes the quantiles, and turns sums over the given number of devices into fractions of their time.
func (c *ClassRate) finish(ends []time.Duration, devices int) {
	c.Throttled, c.DeviceTime = c.Throttled/float64(max(1, devices)), c.DeviceTime/float64(max(1, devices))
	c.QueueP50, c.QueueP99, c.QueueP999 = quantile(c.queue, ends, 0.5), quantile(c.queue, ends, 0.99), quantile(c.queue, ends, 0.999)
	c.ServiceP50, c.ServiceP99, c.ServiceP999 = quantile(c.service, ends, 0.5), quantile(c.service, ends, 0.99), quantile(c.service, ends, 0.999)
	if c.Gated > 0 {
		c.GateMean = c.gateTime / c.Gated
	}
}

// per returns a counter's growth per second.
func per(now, was uint64, seconds float64) float64 {
	if now < was {
		was = 0
	}
	return float64(now-was) / seconds
}

func micro(d time.Duration) float64 { return float64(d) / 1e3 }

func subtractCounts(now, was []uint64) []uint64 {
	out := slices.Clone(now)
	for i := range out {
		if i < len(was) && was[i] <= out[i] {
			out[i] -= was[i]
		}
	}
	return out
}

func addCounts(a, b []uint64) []uint64 {
	out := make([]uint64, max(len(a), len(b)))
	for i := range out {
		if i < len(a) {
			out[i] += a[i]
		}
		if i < len(b) {
			out[i] += b[i]
		}
	}
	return out
}

// quantile returns the upper bound, in us, of the bucket that holds quantile q. It returns 0 if there are no counts.
func quantile(counts []uint64, ends []time.Duration, q float64) float64 {
	total := uint64(0)
	for _, n := range counts {
		total += n
	}
	left := uint64(q * float64(total))
	for i, n := range counts {
		if n > left && i < len(ends) {
			return micro(ends[i])
		}
		left -= min(left, n)
	}
	return 0
}

// BookedClass is a class together with the total rate that the jobs of all tenants have reserved in it.
// That rate is in addition to the class's own reservation.
type BookedClass struct {
	client.Class
	Jobs   int         `json:"jobs"`
	ByJobs client.Rate `json:"reserved_by_jobs"`
}

// Booked adds up the jobs of a class.
func Booked(c client.Class, jobs []client.Reservation) BookedClass {
	b := BookedClass{Class: c}
	for _, r := range jobs {
		if r.Class == c.Name {
			b.Jobs++
			b.ByJobs.Bytes += r.Rate.Bytes
			b.ByJobs.Ops += r.Rate.Ops
		} else if r.CheckpointBytes > 0 && c.Number == uint32(layout.ClassCheckpoint) {
			b.Jobs++
			b.ByJobs.Bytes += r.CheckpointBytes
		}
	}
	return b
}
