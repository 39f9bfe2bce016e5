//go:build chromium

package console

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/e2e/testcell"
	"strake/internal/network"
	"strake/internal/version"
	"strake/meta"
	"strake/meta/server"
	"strake/proto/pb"
	"strake/proto/rpc"
)

const (
	largeServers = 1000
	largeDevices = 12 // of each server
	largeVolumes = 200
	pageLimit    = 500 << 10
)

// TestFirstPaintAtAThousandServers checks the bytes of each page, and logs its first paint.
// The metadata server is real. The chunk servers are stubs that report a steady load.
func TestFirstPaintAtAThousandServers(t *testing.T) {
	b := newBrowser(t)
	_, url := spawn(t, testcell.New(t, localcell.Options{Binary: *strake, Chunkds: 1}), "console", "--cell", startLargeCell(t))
	b.open(url + "/")
	b.sees("1,000 up", "All 25 racks", "GiB/s read")
	b.open(url + "/repair")
	b.sees("12,000 of 12,000 devices")
	for _, path := range paths {
		var paints []float64
		var load pageLoad
		for range 3 {
			load = b.measure(url + path)
			paints = append(paints, load.PaintMs)
		}
		slices.Sort(paints)
		t.Logf("%-12s first paint %3.0f ms (%.0f to %.0f), %3d KiB, %2d KiB transferred", path, paints[1], paints[0], paints[2], load.Bytes>>10, load.Transferred>>10)
		if load.Bytes == 0 || load.Bytes > pageLimit {
			t.Errorf("%s: %d bytes with its assets, want at most %d", path, load.Bytes, pageLimit)
		}
	}
	b.open(url + "/topology")
	b.screenshots("large-topology")
}

func startLargeCell(t *testing.T) (address string) {
	m, err := meta.Start(t.Context(), meta.Config{Listen: "127.0.0.1:0", Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler),
		Timing: server.Timing{ServerSilence: time.Hour}}) // the stubs send one heartbeat
	must(t, err)
	t.Cleanup(func() { m.Close() })
	address = m.Addr().String()
	conn, err := rpc.NewMeta(address, network.Policy{})
	must(t, err)
	defer conn.Close()
	register := func(from, to int) {
		var group errgroup.Group
		group.SetLimit(4)
		for i := from; i < to; i++ {
			group.Go(func() error { return startStub(t, pb.NewMetaClient(conn.Leader()), i) })
		}
		must(t, group.Wait())
	}
	const first = 6 // creating a volume takes time in proportion to the cell's devices
	register(0, first)
	cell, err := client.Dial(t.Context(), client.Config{Addresses: address})
	must(t, err)
	defer cell.Close()
	for i := range largeVolumes {
		_, err := cell.CreateVolume(t.Context(), fmt.Sprint("volume-", i), client.VolumeOptions{Size: 1 << 40})
		must(t, err)
	}
	register(first, largeServers)
	return address
}

// stub answers what the console and the leader ask a chunk server.
type stub struct {
	pb.UnimplementedChunkServer
	pb.UnimplementedLinksServer
	id      uint64
	devices []*pb.Device
	started time.Time
}

func startStub(t *testing.T, leader pb.MetaClient, i int) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	t.Cleanup(func() { l.Close() })
	uuid := func() []byte { return []byte(rand.Text()[:16]) }
	request := &pb.RegisterServerRequest{NewestLevel: uint32(version.Newest), Uuid: uuid(), DataAddress: l.Addr().String(), ControlAddress: l.Addr().String(),
		Domain: fmt.Sprintf("zone%d/rack%d/host%d", i/200+1, i/40+1, i+1)}
	for d := range largeDevices {
		request.Devices = append(request.Devices, &pb.Device{Uuid: uuid(), Path: fmt.Sprint("/mnt/nvme", d), State: "up", Incarnation: 1,
			TotalBytes: 1000 << 30, UsedBytes: uint64(700-i/2+i*37%140) << 30})
	}
	reply, err := leader.RegisterServer(t.Context(), request)
	if err != nil {
		return err
	}
	s := grpc.NewServer()
	server := &stub{id: reply.Server, devices: reply.Devices, started: time.Now()}
	pb.RegisterChunkServer(s, server)
	pb.RegisterLinksServer(s, server)
	go s.Serve(l)
	t.Cleanup(s.Stop)
	_, err = leader.Heartbeat(t.Context(), &pb.HeartbeatRequest{Server: reply.Server, NewestLevel: uint32(version.Newest), Devices: reply.Devices})
	return err
}

func (s *stub) Probe(_ context.Context, r *pb.ProbeRequest) (*pb.ProbeReply, error) {
	return &pb.ProbeReply{Results: slices.Repeat([]*pb.Result{{Outcome: pb.Outcome_REACHED}}, len(r.Targets))}, nil
}

func (s *stub) ChunkStatus(context.Context, *pb.ChunkStatusRequest) (*pb.ChunkStatusReply, error) {
	const buckets = 48
	reply, requests := &pb.ChunkStatusReply{Server: s.id}, uint64(time.Since(s.started).Milliseconds())
	for i := range uint64(buckets) {
		reply.BucketNs = append(reply.BucketNs, 1000*(i+1)*(i+1))
	}
	for _, d := range s.devices {
		reply.Devices = append(reply.Devices, &pb.DeviceStatus{Device: d.Id, Incarnation: d.Incarnation, Inventory: &pb.Inventory{Done: true}})
		for class := range uint32(4) {
			times := make([]uint64, buckets)
			times[10+5*class] = requests
			reply.Classes = append(reply.Classes, &pb.ClassStatus{Device: d.Id, Class: class + 1, Reads: requests, ReadBytes: requests << (12 + class), Queue: times, Service: times})
		}
	}
	return reply, nil
}

func (s *stub) Scrub(context.Context, *pb.ScrubRequest) (*pb.ScrubReply, error) {
	reply := &pb.ScrubReply{}
	for _, d := range s.devices {
		reply.Devices = append(reply.Devices, &pb.ScrubDevice{Device: d.Id, Running: true, Bytes: d.UsedBytes / 3, TotalBytes: d.UsedBytes, EtaS: 86400})
	}
	return reply, nil
}
