package linkprobe

import (
	"context"
	"net/netip"
	"os"
	"sync"
	"time"

	"google.golang.org/grpc/peer"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/network/link"
	"strake/proto/pb"
)

const (
	// maxTargets limits the targets of one request.
	maxTargets = 32
	// trafficWindow is the minimum time over which traffic is averaged.
	trafficWindow = time.Second
)

// Responder is the part of pb.LinksServer that every server has. It is safe for concurrent use.
type Responder struct {
	pb.UnimplementedLinksServer
	Policy network.Policy
	// Address selects the interface whose traffic is reported. Default: the address that was called.
	Address netip.Addr

	mu        sync.Mutex // guards all below
	device    string     // the interface's name, once it is known
	sampledAt time.Time
	counters  link.Counters
	rate      uint64 // bytes a second between the last two samples
}

// Echo implements pb.LinksServer.
func (r *Responder) Echo(ctx context.Context, request *pb.EchoRequest) (*pb.EchoReply, error) {
	if n := len(request.GetPadding()); n > TransferBytes {
		return nil, errs.New(errs.TooLarge, "echo", "%d bytes of padding, at most %d are allowed", n, TransferBytes)
	}
	return &pb.EchoReply{Padding: request.GetPadding(), Traffic: r.traffic(ctx)}, nil
}

// traffic returns the recent rate of the server's interface, which includes that of other programs.
func (r *Responder) traffic(ctx context.Context) uint64 {
	if r.Policy.Network != nil { // This traffic bypasses the machine's interfaces.
		return 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	elapsed := time.Since(r.sampledAt)
	if elapsed < trafficWindow {
		return r.rate
	}
	if r.device == "" {
		r.device, _ = link.InterfaceOf(r.localAddress(ctx))
	}
	counters := link.CountersOf(os.DirFS("/"), r.device)
	if !r.sampledAt.IsZero() {
		r.rate = uint64(float64(counters.Since(r.counters)) / elapsed.Seconds())
	}
	r.sampledAt, r.counters = time.Now(), counters
	return r.rate
}

func (r *Responder) localAddress(ctx context.Context) netip.Addr {
	call, ok := peer.FromContext(ctx)
	if r.Address.IsValid() || !ok {
		return r.Address
	}
	called, _ := netip.ParseAddrPort(call.LocalAddr.String()) // No interface has the zero address.
	return called.Addr()
}

// Witness implements pb.LinksServer for a chunk server.
type Witness struct {
	*Responder
	Cell layout.CellID
	// Leader returns the address at which this server reaches the metadata leader.
	Leader func() string
	// Port describes this server's network port. It may return nil.
	Port func() *pb.Port
}

// Probe implements pb.LinksServer.
func (w Witness) Probe(ctx context.Context, r *pb.ProbeRequest) (*pb.ProbeReply, error) {
	if n := len(r.GetTargets()); n > maxTargets {
		return nil, errs.New(errs.InvalidArgument, "probe", "%d targets, at most %d are allowed", n, maxTargets)
	}
	reply := &pb.ProbeReply{Results: make([]*pb.Result, len(r.GetTargets())), Port: w.Port()}
	var probes sync.WaitGroup
	for i, target := range r.GetTargets() {
		if target.GetControlAddress() == "" {
			target = &pb.Target{ControlAddress: w.Leader(), Transfers: target.GetTransfers()}
		}
		probes.Go(func() { reply.Results[i] = Probe(ctx, w.Policy, w.Cell, target) })
	}
	probes.Wait()
	return reply, nil
}
