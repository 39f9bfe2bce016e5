package chunkd

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"os"
	"sync/atomic"
	"time"

	"strake/internal/network/link"
	"strake/proto/linkprobe"
	"strake/proto/pb"
)

// linkCheckEvery is how often the link's speed is read for heartbeats. The speed changes when a bond loses a port.
const linkCheckEvery = 10 * time.Second

// dataLink is the network link of the server's data address. After startup only the heartbeat loop changes it.
type dataLink struct {
	address   netip.Addr
	setSpeed  int64 // Tuning.LinkSpeed
	found     link.Link
	checkedAt time.Time
	port      atomic.Pointer[pb.Port] // as of the last heartbeat, for replies to probes
}

// localAddress returns the address at which clients reach the data plane, or the zero address if the host
// name does not resolve.
func (s *Server) localAddress(ctx context.Context) netip.Addr {
	bound, _ := netip.ParseAddrPort(s.data.Addr().String())
	if !bound.Addr().IsUnspecified() {
		return bound.Addr()
	}
	name, _, _ := net.SplitHostPort(s.dataAddress)
	found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", name)
	return append(found, netip.Addr{})[0]
}

// report adds the link to the capacities in a heartbeat. While RDMA works, it reports the RDMA port, which may differ
// from the one that TCP uses.
func (l *dataLink) report(r *pb.HeartbeatRequest, rdma *rdmaState, now time.Time) {
	if now.Sub(l.checkedAt) >= linkCheckEvery {
		l.found, l.checkedAt = link.Link{}, now
		if name, ok := link.InterfaceOf(l.address); ok {
			l.found = link.Find(os.DirFS("/"), name)
		}
	}
	used := l.found
	if rdma.fallback == nil {
		used = rdma.link
	}
	l.port.Store(&pb.Port{Speed: used.Speed, Configured: l.setSpeed})
	for _, c := range r.Capacities {
		c.Link, c.LinkSpeed = used.ID, cmp.Or(l.setSpeed, used.Speed)
	}
}

// witness returns the service through which the leader asks this server to probe other servers' links.
func (s *Server) witness() linkprobe.Witness {
	leader := func() string {
		address, _ := s.meta.Heard()
		return address
	}
	responder := &linkprobe.Responder{Policy: s.cfg.Policy, Address: s.link.address}
	return linkprobe.Witness{Responder: responder, Cell: s.identity.cell, Leader: leader, Port: s.link.port.Load}
}
