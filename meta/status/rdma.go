package status

import (
	"fmt"
	"slices"

	"strake/internal/layout"
	"strake/internal/network/rdma"
	"strake/meta/state"
	"strake/proto/pb"
)

// transport returns what a server last said about its connections, or nil if it is down.
func (rp *Reporter) transport(srv *state.Server) *pb.Transport {
	if !srv.Up || !rp.Alive.Up(srv.ID) {
		return nil
	}
	return rp.Alive.Transport(srv.ID)
}

// checkRDMA warns where RDMA is wanted and not used, and sums up the connections. The sum is nil in a
// cell where no server or client wants RDMA.
func (rp *Reporter) checkRDMA(view *state.View, c *conditions) *pb.RdmaStatus {
	sum, offered := &pb.RdmaStatus{}, false
	var without, fallbacks, refusals rdmaFaults
	for _, srv := range view.Servers() {
		t := rp.transport(&srv)
		if t == nil {
			continue
		}
		sum.RdmaConnections, sum.TcpConnections = sum.RdmaConnections+t.RdmaConnections, sum.TcpConnections+t.TcpConnections
		if t.NoRdma == nil || t.RdmaConnections > 0 {
			sum.Servers++
		} else if !rdma.Reason(t.NoRdma.Reason).Lasting() {
			without.add(srv.ID, t.NoRdma)
			continue
		}
		for _, f := range t.Fallbacks {
			if t.Required {
				refusals.add(srv.ID, f)
			} else if !rdma.Reason(f.Reason).Lasting() {
				fallbacks.add(srv.ID, f)
			}
			offered = offered || t.GetNoRdma().GetReason() != string(rdma.Loopback) && f.Reason != string(rdma.Loopback)
		}
	}
	for _, f := range without {
		c.warning(kindNoRDMA, "%s cannot use RDMA: %s\n%s", f.servers(), f.Detail, rdma.Reason(f.Reason).Hint())
	}
	for _, f := range fallbacks {
		c.warning(kindRDMAFallback, "connections to %s could not use RDMA; one from %s: %s\n%s", f.servers(), f.Peer, f.Detail, rdma.Reason(f.Reason).Hint())
	}
	for _, f := range refusals {
		c.warning(kindRDMAFallback, "%s refused clients because of --rdma require, so their writes go to fewer servers or wait; one from %s: %s\n%s",
			f.servers(), f.Peer, f.Detail, rdma.Reason(f.Reason).Hint())
	}
	if !offered && len(without) == 0 && sum.Servers == 0 {
		return nil
	}
	return sum
}

// rdmaFaults groups servers by reason, because one cause usually affects them all.
type rdmaFaults []rdmaFault

type rdmaFault struct {
	*pb.RdmaCause // at the first server
	first         layout.ServerID
	others        int
}

func (list *rdmaFaults) add(server layout.ServerID, cause *pb.RdmaCause) {
	if i := slices.IndexFunc(*list, func(f rdmaFault) bool { return f.Reason == cause.Reason }); i >= 0 {
		(*list)[i].others++
	} else {
		*list = append(*list, rdmaFault{cause, server, 0})
	}
}

func (f rdmaFault) servers() string {
	if f.others == 0 {
		return fmt.Sprintf("chunk server %d", f.first)
	}
	return fmt.Sprintf("chunk server %d and %d more", f.first, f.others)
}
