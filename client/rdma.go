package client

import (
	"cmp"
	"net/netip"
	"os"
	"strconv"

	"strake/internal/errs"
	"strake/internal/network"
	"strake/internal/network/rdma"
)

// withRDMA returns the configuration with its RDMA settings checked and applied.
func (c Config) withRDMA() (Config, error) {
	memory := os.Getenv("STRAKE_RDMA_MEMORY")
	if c.RDMAMemory != 0 {
		memory = strconv.FormatInt(c.RDMAMemory, 10)
	}
	settings, err := rdma.Parse(cmp.Or(c.RDMA, os.Getenv("STRAKE_RDMA")), cmp.Or(c.RDMADevice, os.Getenv("STRAKE_RDMA_DEVICE")),
		memory, cmp.Or(c.rdmaPKey, os.Getenv("STRAKE_RDMA_PKEY")))
	if err == nil && c.rdma == nil {
		c.rdma, err = network.NewRDMA(c.Network, settings, c.reportFallback)
	}
	return c, err
}

func (c Config) reportFallback(server string, why *rdma.Fallback) {
	switch {
	case c.Logger != nil:
		why.Log(c.Logger, server)
	case c.RDMAFallback != nil:
		err := errs.New(errs.Unavailable, why.Outcome(), "%s: %s", server, why.Detail).WithHint("%s", why.Reason.Hint())
		c.RDMAFallback(c.adviseVariables(err))
	}
}

// checkRDMA fails at once if RDMA is required and this machine has none. Reads and writes would wait for it.
func (c *Cell) checkRDMA() error {
	if !c.cfg.rdma.Requires() || c.rdmaWorks.Load() {
		return nil
	}
	if _, why := c.cfg.rdma.Check(netip.Addr{}); why != nil {
		return c.cfg.adviseVariables(why.Refusal("this client"))
	}
	c.rdmaWorks.Store(true)
	return nil
}
