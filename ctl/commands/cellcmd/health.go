package cellcmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/network"
	"strake/proto/rpc"
)

// healthTimeout bounds one health check.
const healthTimeout = 3 * time.Second

// defaultDaemons are the default addresses of a host's daemons: a metadata server, and the control plane of a
// chunk server.
var defaultDaemons = []string{cli.DefaultCell, "127.0.0.1:8410"}

func (a *app) healthCommand() *cobra.Command {
	var ready bool
	c := &cobra.Command{
		Use: "health [ADDRESS]", Short: "check one daemon's liveness or readiness; exit 0 if it passes, else 1", Args: cobra.MaximumNArgs(1),
		Long: `Check one daemon, for container probes and load balancers. ADDRESS is a metadata server's
address or a chunk server's control address. Without it, the default ports of this host are
tried and one must pass. For the health of the whole cell, use strake status.`,
		Example: "  strake health\n  strake health --ready 127.0.0.1:7400",
		RunE: func(cmd *cobra.Command, args []string) error {
			probe := rpc.Alive
			if ready {
				probe = rpc.Ready
			}
			if len(args) == 0 {
				args = defaultDaemons
			}
			addr, err := checkAny(cmd.Context(), network.Policy{Network: a.Program.Network}, args, probe)
			if err != nil {
				return err
			}
			return a.Print(map[string]any{"address": addr, "ok": true}, func(w io.Writer) { fmt.Fprintf(w, "%s is OK\n", addr) })
		},
	}
	c.Flags().BoolVar(&ready, "ready", false, "check readiness: the daemon has joined its cell, has caught up and is serving")
	return c
}

// checkAny checks each daemon in turn and returns the first that passes. If none does, it returns the last
// error.
func checkAny(ctx context.Context, policy network.Policy, addresses []string, probe string) (addr string, err error) {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	for _, addr := range addresses {
		if err = rpc.CheckHealth(ctx, policy, addr, probe); err == nil {
			return addr, nil
		}
	}
	return "", errs.As(err, errs.Unavailable, "health")
}
