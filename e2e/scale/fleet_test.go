package scale

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"strake/ctl/capacity"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/internal/task"
	"strake/meta/server"
	"strake/proto/pb"
)

// fleet models the chunk servers. They store no data, but count space and bandwidth.
type fleet struct {
	servers   []*chunkServer // first those that fill the cell, then those that are added
	devices   []*device      // by id
	byAddress map[string]*chunkServer
	size      uint64       // of each device
	shares    atomic.Int64 // that replies to heartbeats have carried
	brief     atomic.Bool  // heartbeats leave out the demand, to shorten the long phases

	mu sync.Mutex // guards all resources
}

// resource is a device, or one direction of a link. It serves rebuilds in the order in which they
// ask, with rebuildShare of its bandwidth.
type resource struct{ busyUntil time.Time }

// book queues a transfer, and returns when it ends.
func (r *resource) book(bytes, rate float64) time.Time {
	r.busyUntil = latest(r.busyUntil, time.Now()).Add(seconds(bytes / rate / rebuildShare))
	return r.busyUntil
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func latest(first time.Time, others ...time.Time) time.Time {
	for _, t := range others {
		if t.After(first) {
			first = t
		}
	}
	return first
}

type device struct {
	resource
	id     layout.DeviceID
	server *chunkServer
	used   atomic.Uint64
}

// chunkServer implements grpc.ClientConnInterface for the leader's calls.
type chunkServer struct {
	grpc.ClientConnInterface // no call streams
	fleet                    *fleet
	id                       layout.ServerID
	devices                  []*device
	in, out                  resource
	dead                     atomic.Bool
}

func newFleet(c *cell) *fleet {
	f := &fleet{devices: []*device{nil}, byAddress: map[string]*chunkServer{}, size: c.deviceBytes()}
	for i := range c.servers + c.added() {
		s := &chunkServer{fleet: f, id: layout.ServerID(i + 1)}
		for range devicesPerServer {
			d := &device{id: layout.DeviceID(len(f.devices)), server: s}
			if i < c.servers {
				d.used.Store(c.used[d.id])
			}
			s.devices, f.devices = append(s.devices, d), append(f.devices, d)
		}
		f.servers, f.byAddress[controlAddress(s.id)] = append(f.servers, s), s
	}
	return f
}

// Invoke answers a call of the leader.
func (s *chunkServer) Invoke(ctx context.Context, method string, request, reply any, _ ...grpc.CallOption) error {
	if time.Sleep(callTime); s.dead.Load() {
		return pb.ToStatus(errs.New(errs.Unavailable, method, "connection refused"))
	}
	switch q := request.(type) {
	case *pb.ChunkStatusRequest:
		reply.(*pb.ChunkStatusReply).Server = uint64(s.id)
	case *pb.CreateShardsRequest:
		for r, i := reply.(*pb.CreateShardsReply), 0; i < len(q.Shards); i++ {
			s.fleet.devices[q.Shards[i].Shard.Device].used.Add(q.Shards[i].Length)
			r.Results = append(r.Results, &pb.ShardResult{Shard: q.Shards[i].Shard})
		}
	case *pb.FinalizeRequest:
		for r, i := reply.(*pb.FinalizeReply), 0; i < len(q.Shards); i++ {
			r.Results = append(r.Results, &pb.ShardResult{Shard: q.Shards[i].Shard})
		}
	case *pb.DeleteShardsRequest:
		for r, i := reply.(*pb.DeleteShardsReply), 0; i < len(q.Shards); i++ {
			s.fleet.devices[q.Shards[i].Device].used.Add(^uint64(shardLength - 1))
			r.Results = append(r.Results, &pb.ShardResult{Shard: q.Shards[i]})
		}
	case *pb.RebuildShardsRequest:
		target := q.Shards[0].Target
		reply.(*pb.RebuildShardsReply).Results = []*pb.RebuiltShard{{Result: &pb.ShardResult{Shard: target.Shard}, WrittenBytes: target.Length}}
		return task.Real.Sleep(ctx, time.Until(s.rebuild(q.Shards[0])))
	default:
		panic(fmt.Sprintf("unexpected call %s", method))
	}
	return nil
}

// rebuild books the transfers of one shard, and returns when the last ends: k sources are read
// and sent here, and the new shard is written and read back.
func (s *chunkServer) rebuild(r *pb.RebuildShard) time.Time {
	f, length, k := s.fleet, float64(r.Target.Length), r.Target.Geometry.K
	f.mu.Lock()
	defer f.mu.Unlock()
	target := f.devices[r.Target.Shard.Device]
	target.used.Add(r.Target.Length)
	end := latest(time.Now().Add(seconds(length/capacity.StreamRate)),
		s.in.book(float64(k)*length, linkRate), target.book(length, writeRate), target.book(length, readRate))
	for _, source := range r.Sources[:k] {
		d := f.devices[source.Device]
		end = latest(end, d.book(length, readRate), d.server.out.book(length, linkRate))
	}
	return end
}

// status is what the content of a heartbeat depends on.
type status struct {
	used       uint64
	qosVersion uint64
	brief      bool
}

// heartbeats sends heartbeats until ctx ends or the server dies. Requests are decoded and replies
// encoded, as the leader has to. A request is encoded again only when it changes, because that is
// not the leader's work.
func (s *chunkServer) heartbeats(ctx context.Context, leader *server.Server) error {
	const probeEvery = 3 // heartbeats: a server measures its devices about every 2 s
	var last, next status
	var encoded [2][]byte // without and with latencies
	wait := time.Millisecond + 500*time.Millisecond*time.Duration(s.id-1)/time.Duration(len(s.fleet.servers))
	for n := int(s.id); task.Real.Sleep(ctx, wait) == nil && !s.dead.Load(); n++ {
		next.used, next.brief = 0, s.fleet.brief.Load()
		for _, d := range s.devices {
			next.used += d.used.Load()
		}
		if next != last {
			last, encoded = next, s.encode(next)
		}
		request := &pb.HeartbeatRequest{}
		if err := proto.Unmarshal(encoded[n%probeEvery/(probeEvery-1)], request); err != nil {
			return err
		}
		reply, err := leader.Heartbeat(ctx, request)
		if err != nil {
			return err
		}
		if _, err := proto.Marshal(reply); err != nil {
			return err
		}
		s.fleet.shares.Add(int64(len(reply.Shares)))
		wait, next.qosVersion = time.Duration(reply.IntervalMs)*time.Millisecond, reply.QosVersion
	}
	return nil
}

// encode returns a heartbeat without and with latencies.
func (s *chunkServer) encode(r status) (encoded [2][]byte) {
	beat := &pb.HeartbeatRequest{Server: uint64(s.id), QosVersion: r.qosVersion, DataAddress: controlAddress(s.id)}
	probes := &pb.HeartbeatRequest{}
	for i, d := range s.devices {
		id, used, u := uint64(d.id), d.used.Load(), uuid(2, int(d.id))
		report := &pb.Device{Id: id, TotalBytes: s.fleet.size, UsedBytes: used, Incarnation: 1, State: "up"}
		beat.Devices = append(beat.Devices, report)
		if r.brief {
			continue
		}
		report.Uuid, report.Path = u[:], devicePath(i)
		report.FileSystem = &pb.FileSystem{Id: u.String(), Type: "xfs", TotalBytes: s.fleet.size, FreeBytes: s.fleet.size - used}
		beat.Capacities = append(beat.Capacities, &pb.DeviceCapacity{Device: id, Rate: &pb.Rate{Bytes: readRate, Ops: 1e6}, AgeS: 3600, How: "calibrated"})
		rate := &pb.Rate{Bytes: int64(100e6 + id*7919%100*1e6), Ops: 1000}
		for _, class := range qos.Builtin() {
			beat.Demands = append(beat.Demands, &pb.ClassDemand{Device: id, Class: uint32(class.Number), Wanted: rate, Served: rate})
		}
		for t := range *flagTenants {
			beat.Demands = append(beat.Demands, &pb.ClassDemand{Device: id, Class: uint32(layout.ClassTraining), Tenant: uint32(layout.TenantOf(tenantName(t))), Wanted: rate, Served: rate})
		}
		probes.Latencies = append(probes.Latencies, &pb.DeviceLatency{Device: id, ReadNs: 100e3, WriteNs: 500e3, BytesPerS: 500e6})
	}
	encoded[0], _ = proto.Marshal(beat) // these messages are valid
	encoded[1], _ = proto.MarshalOptions{}.MarshalAppend(encoded[0], probes)
	return encoded
}
