package cli

import (
	"context"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/metrics"
	"strake/internal/errs"
	"strake/internal/network"
	"strake/internal/telemetry"
)

// LoopbackMetrics is the help of --metrics where nothing allows more than loopback.
const LoopbackMetrics = "serve Prometheus metrics at HOST:PORT/metrics while the command runs; loopback only (default: off)"

// WithMetrics gives a verb that reads or writes a volume for long the flag --metrics, and
// serves the client's metrics there while the verb runs.
func (a *App) WithMetrics(c *cobra.Command) *cobra.Command {
	address := c.Flags().String("metrics", "", LoopbackMetrics)
	run := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if *address == "" {
			return run(cmd, args)
		}
		a.meter = &client.Meter{}
		e, err := ListenOnLoopback(cmd.Context(), *address, a.Logger(), metrics.NewCollector(a.meter))
		if err != nil {
			return err
		}
		defer e.Close()
		a.Infof("metrics are at %s", e.URL())
		return run(cmd, args)
	}
	return c
}

// ListenOnLoopback is telemetry.Listen for verbs that lack the flag which its refusal of
// other addresses recommends.
func ListenOnLoopback(ctx context.Context, address string, log *slog.Logger, roles ...prometheus.Collector) (*telemetry.Endpoint, error) {
	e, err := telemetry.ListenAmongTenants(ctx, network.Policy{}, address, log, roles...)
	if errs.KindOf(err) == errs.PermissionDenied {
		err = errs.New(errs.PermissionDenied, "serve metrics at "+address, "this command listens on loopback only").WithHint("use --metrics 127.0.0.1:PORT")
	}
	return e, err
}
