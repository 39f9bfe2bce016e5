package doctor

import (
	"context"
	"net/netip"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/network/rdma"
	"strake/proto/frame"
	"strake/proto/transport"
)

const (
	// maxProbes is the number of RDMA connections at once. They fit the usual limit of 8 MiB on locked memory.
	maxProbes   = 2
	probeBudget = 10 * time.Second
)

// probeRDMA opens a data connection to each server that it reached, as a client would.
func (c *Cell) probeRDMA(ctx context.Context, policy network.Policy) {
	if policy.RDMA.Disabled() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, probeBudget)
	defer cancel()
	clients := transport.NewTCP(policy, transport.Settings{})
	var group errgroup.Group
	group.SetLimit(maxProbes)
	for i := range c.Servers {
		if s := &c.Servers[i]; s.Err == nil {
			group.Go(func() error {
				ctx, cancel := context.WithTimeout(ctx, askTimeout)
				defer cancel()
				conn, err := clients.Dial(ctx, s.Address, frame.HelloBody{Cell: c.id})
				s.RDMA = err == nil
				if s.RDMA {
					conn.Close()
				}
				s.NoRDMA = policy.RDMA.Failure(s.Address)
				if s.NoRDMA != nil {
					s.RDMA = false
				}
				return nil
			})
		}
	}
	_ = group.Wait()
}

// checkTransport reports whether this machine's data connections use RDMA.
func (e *Exam) checkTransport(_ context.Context, f *findings) {
	bad, why := Warning, e.RDMA.Disabled()
	if e.RDMA.Requires() {
		bad = Problem
	}
	switch {
	case why != nil && why.Reason == rdma.NotBuilt && e.WantsRDMA && len(e.rdmaPorts()) > 0:
		f.add(Warning, "this machine has an RDMA device, but this program was built without RDMA").fix("%s; or set rdma = \"off\"", rdma.Install)
		return
	case why != nil:
		f.add(OK, "data connections use TCP: %s", why.Detail)
		return
	}
	port, why := e.RDMA.Check(netip.Addr{})
	if why != nil {
		f.add(bad, "data connections cannot use RDMA: %s", why.Detail).fix("%s", why.Reason.Hint())
		return
	}
	working, failed := 0, map[rdma.Reason]int{}
	for _, s := range e.Cell.Servers {
		if s.RDMA {
			working++
		} else if s.NoRDMA != nil {
			failed[s.NoRDMA.Reason]++
		}
	}
	untested := len(e.Cell.Servers) - working
	for _, s := range e.Cell.Servers {
		if why := s.NoRDMA; why != nil && failed[why.Reason] > 0 {
			f.add(bad, "no RDMA to %s, such as %s: %s", layout.CountText(failed[why.Reason], "chunk server", "chunk servers"), s.Address, why.Detail).fix("%s", why.Reason.Hint())
			untested, failed[why.Reason] = untested-failed[why.Reason], 0
		}
	}
	if working > 0 {
		f.add(OK, "RDMA works to %s", layout.CountText(working, "chunk server", "chunk servers"))
	}
	if untested > 0 || len(e.Cell.Servers) == 0 {
		f.add(Unchecked, "%s can be used, but RDMA was not tested to every chunk server", port).fix("run strake doctor with an administrator's credentials, and see: strake server ls")
	}
}
