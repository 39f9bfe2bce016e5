package cli

import (
	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/metrics"
	"strake/internal/telemetry"
)

// LoopbackMetrics is the help text of --metrics for commands that can serve metrics only on loopback.
const LoopbackMetrics = "serve Prometheus metrics at HOST:PORT/metrics while the command runs; loopback only (default: off)"

// WithMetrics adds the flag --metrics to a long-running command that reads or writes a volume. It serves
// the client's metrics at that address while the command runs.
func (a *App) WithMetrics(c *cobra.Command) *cobra.Command {
	address := c.Flags().String("metrics", "", LoopbackMetrics)
	run := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if *address == "" {
			return run(cmd, args)
		}
		a.meter = &client.Meter{}
		e, err := telemetry.ListenOnLoopback(cmd.Context(), *address, a.Logger(), metrics.NewCollector(a.meter))
		if err != nil {
			return err
		}
		defer e.Close()
		a.Infof("metrics are at %s", e.URL())
		return run(cmd, args)
	}
	return c
}
