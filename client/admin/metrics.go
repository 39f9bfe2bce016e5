package admin

import (
	"context"
	"time"

	"strake/internal/errs"
	"strake/proto/pb"
)

// metricsTimeout limits the wait for one server's metrics.
const metricsTimeout = 2 * time.Second

// ServerFigures holds a chunk server's metrics since it started.
type ServerFigures struct {
	Server    ServerInfo
	Err       error         // why the request failed; the other fields are then empty
	RoundTrip time.Duration // duration of the request
	At        time.Time     // when the reply arrived
	Devices   []DeviceFigures
	Classes   []ClassFigures
	Volumes   []VolumeFigures
	SLOs      []SLOFigures

	NetworkIn, NetworkOut, Link uint64        // bytes; Link is bytes per second, or 0 if unknown
	GCPauses                    time.Duration // total pause time
	BucketEnds                  []time.Duration
}

// DeviceFigures is the current state of a device's scheduler.
type DeviceFigures struct {
	Device                  uint64
	Width, Running, Waiting int
}

// ClassFigures holds the metrics of one tenant and class on one device.
type ClassFigures struct {
	Device, Tenant         uint64
	Class                  uint32
	Reads, Writes          uint64
	ReadBytes, WroteBytes  uint64
	Reserved               uint64 // requests served from the reservation
	Late, Refused          uint64
	Gated                  uint64        // writes that waited before their payload was read
	GateTime               time.Duration // their total wait
	Throttled, DeviceTime  time.Duration
	Waiting, Running       int
	Queue, Service         []uint64 // histograms, see BucketEnds
	QueueTime, ServiceTime time.Duration
	Reservation, Limit     Rate // this device's share
}

// VolumeFigures counts a volume's successful requests. Volume 0 aggregates the volumes
// beyond the server's tracking limit.
type VolumeFigures struct {
	Volume                               uint64
	Reads, Writes, ReadBytes, WroteBytes uint64
	Times                                []uint64 // histogram from receipt to reply, including flushes; see BucketEnds
}

// SLOFigures counts the requests that a class's latency objective covers, and those that
// missed it.
type SLOFigures struct {
	Class            uint32
	Judged5m, Late5m uint64
	Judged1h, Late1h uint64
}

// Figures fetches the metrics of all chunk servers concurrently. An unreachable server
// is listed with Err set.
func (c *Client) Figures(ctx context.Context) ([]ServerFigures, error) {
	servers, err := c.Servers(ctx)
	if err != nil {
		return nil, err
	}
	return eachServer(servers, func(s ServerInfo) ServerFigures { return c.metricsOf(ctx, s) }), ctx.Err()
}

func (c *Client) metricsOf(ctx context.Context, s ServerInfo) ServerFigures {
	f, began := ServerFigures{Server: s}, time.Now()
	r, err := callServer(ctx, c, s, metricsTimeout, pb.ChunkClient.ChunkStatus, &pb.ChunkStatusRequest{})
	f.At = time.Now()
	f.RoundTrip = f.At.Sub(began)
	if err != nil {
		f.Err = errs.Wrap(err, "ask chunk server %d", s.ID)
		return f
	}
	f.fill(r)
	return f
}

func (f *ServerFigures) fill(r *pb.ChunkStatusReply) {
	f.NetworkIn, f.NetworkOut, f.Link, f.GCPauses = r.NetIn, r.NetOut, r.LinkBytesPerS, time.Duration(r.GcPauseNs)
	for _, ns := range r.BucketNs {
		f.BucketEnds = append(f.BucketEnds, time.Duration(ns))
	}
	for _, d := range r.Devices {
		f.Devices = append(f.Devices, DeviceFigures{d.Device, int(d.Width), int(d.Running), int(d.Waiting)})
	}
	for _, k := range r.Classes {
		f.Classes = append(f.Classes, ClassFigures{Device: k.Device, Tenant: k.Tenant, Class: k.Class, Reads: k.Reads, Writes: k.Writes,
			ReadBytes: k.ReadBytes, WroteBytes: k.WroteBytes, Reserved: k.Reserved, Late: k.Late, Refused: k.Refused, Gated: k.Gated, GateTime: time.Duration(k.GateNs),
			Throttled: time.Duration(k.ThrottledNs), DeviceTime: time.Duration(k.DeviceNs), Waiting: int(k.Waiting), Running: int(k.Running),
			Queue: k.Queue, Service: k.Service, QueueTime: time.Duration(k.QueueNs), ServiceTime: time.Duration(k.ServiceNs),
			Reservation: Rate{k.ReservedBytesPerS, k.ReservedOpsPerS}, Limit: Rate{k.LimitBytesPerS, k.LimitOpsPerS}})
	}
	for _, v := range r.Volumes {
		f.Volumes = append(f.Volumes, VolumeFigures{v.Volume, v.Reads, v.Writes, v.ReadBytes, v.WroteBytes, v.Times})
	}
	for _, s := range r.Slos {
		f.SLOs = append(f.SLOs, SLOFigures{s.Class, s.Judged_5M, s.Late_5M, s.Judged_1H, s.Late_1H})
	}
}
