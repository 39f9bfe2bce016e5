package chunkd

import (
	"context"
	"net/netip"
	"os"
	"time"

	"strake/internal/network/link"
	"strake/internal/network/rdma"
	"strake/proto/pb"
)

const (
	// rdmaCheckEvery is how often the RDMA device is checked. A faulty one can block, so the heartbeat loop
	// does not query it directly.
	rdmaCheckEvery = 2 * time.Second
	// fallbackRetention is how long a fallback is reported after its connection began, so that fallbacks of
	// short-lived commands are visible too.
	fallbackRetention = 10 * time.Minute
)

// rdmaState is the RDMA device of the server's data address, or the reason why there is none.
type rdmaState struct {
	local    netip.Addr
	device   string
	link     link.Link
	fallback *rdma.Fallback
}

// startRDMA finds the RDMA device. It fails if RDMA is required and there is no device.
func (s *Server) startRDMA() error {
	host := s.cfg.Policy.RDMA
	if why := host.Disabled(); why != nil {
		s.rdma.Store(&rdmaState{fallback: why})
		return nil
	}
	if why := s.checkRDMA(s.link.address); why != nil && host.Requires() {
		return why.Refusal("the server")
	}
	return nil
}

// checkRDMA updates the state, and logs a change.
func (s *Server) checkRDMA(local netip.Addr) *rdma.Fallback {
	check, old := s.cfg.Policy.RDMA.Check, s.rdma.Load()
	if old != nil && old.fallback == nil {
		check = s.cfg.Policy.RDMA.Port // RDMA works, so skip Check's test connection; real ones report their failures
	}
	port, why := check(local)
	state := &rdmaState{local: local, fallback: why}
	if why == nil {
		state.device = port.String()
		state.link = link.FindRDMA(os.DirFS("/"), port.Device, port.Number, port.GIDIndex)
	}
	s.rdma.Store(state)
	switch {
	case old != nil && old.device == state.device:
	case why == nil:
		s.log.Info("RDMA is ready", "device", state.device, "gid", port.GID)
	case !why.Reason.Lasting():
		s.log.Warn("cannot use RDMA", "reason", why.Detail, "hint", why.Reason.Hint())
	}
	return why
}

func (s *Server) watchRDMA(ctx context.Context) {
	for s.cfg.Policy.RDMA.Disabled() == nil {
		select {
		case <-ctx.Done():
			return
		case <-time.After(rdmaCheckEvery):
			s.checkRDMA(s.rdma.Load().local)
		}
	}
}

// transport describes the data connections for a heartbeat.
func (s *Server) transport(now time.Time) *pb.Transport {
	state := s.rdma.Load()
	t := &pb.Transport{RdmaDevice: state.device, Required: s.cfg.Policy.RDMA.Requires()}
	t.ConnectionLimit = uint32(s.cfg.Limits.Connections)
	t.RefusedConnections = s.refusals.recent(s.plane.Counters.Refused.Load(), now)
	if state.fallback != nil {
		t.NoRdma = &pb.RdmaCause{Reason: string(state.fallback.Reason), Detail: state.fallback.Detail}
	}
	for _, c := range s.plane.Transports.Counts() {
		if c.Reason == "" {
			t.RdmaConnections = uint32(c.Open)
			continue
		}
		t.TcpConnections += uint32(c.Open)
		unremarkable := c.Reason == rdma.NotOffered && s.cfg.Policy.RDMA.Disabled() != nil // neither end wants RDMA
		if !unremarkable && (c.Open > 0 || now.Sub(c.At) < fallbackRetention) {
			t.Fallbacks = append(t.Fallbacks, &pb.RdmaCause{Reason: string(c.Reason), Detail: c.Detail, Peer: c.Peer, Open: uint32(c.Open)})
		}
	}
	return t
}
