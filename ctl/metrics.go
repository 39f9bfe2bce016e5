package ctl

import (
	"context"
	"log/slog"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/metrics"
	"strake/internal/errs"
	"strake/internal/network"
	"strake/internal/telemetry"
)

// loopbackMetrics is the help of --metrics where nothing allows more than loopback.
const loopbackMetrics = "serve Prometheus metrics at HOST:PORT/metrics while the command runs; loopback only (default: off)"

// metered gives a verb that reads or writes a volume for long the flag --metrics, and
// serves the client's figures there while the verb runs.
func (a *app) metered(c *cobra.Command) *cobra.Command {
	address := c.Flags().String("metrics", "", loopbackMetrics)
	run := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if *address == "" {
			return run(cmd, args)
		}
		a.meter = &client.Meter{}
		e, err := listenOnLoopback(cmd.Context(), *address, a.logger(), metrics.NewCollector(a.meter))
		if err != nil {
			return err
		}
		defer e.Close()
		a.tell("metrics are at %s", e.URL())
		return run(cmd, args)
	}
	return c
}

// serveMetrics serves the figures of all the cell's servers at one endpoint, those of
// chunk servers with the label server. With one for each, Go's and the machine's
// figures would count as often as there are servers.
func (d *devCell) serveMetrics(ctx context.Context, address string, log *slog.Logger) (err error) {
	if address == "" {
		return nil
	}
	roles := []prometheus.Collector{d.meta.Figures()}
	for _, s := range d.chunkds {
		roles = append(roles, prometheus.WrapCollectorWith(prometheus.Labels{"server": strconv.FormatUint(uint64(s.ID()), 10)}, s.Figures()))
	}
	d.metrics, err = listenOnLoopback(ctx, address, log, roles...)
	return err
}

// listenOnLoopback is telemetry.Listen for verbs that lack the flag which its refusal of
// other addresses recommends.
func listenOnLoopback(ctx context.Context, address string, log *slog.Logger, roles ...prometheus.Collector) (*telemetry.Endpoint, error) {
	e, err := telemetry.Listen(ctx, network.Policy{}, address, log, roles...)
	if errs.KindOf(err) == errs.PermissionDenied {
		err = errs.New(errs.PermissionDenied, "serve metrics at "+address, "this command listens on loopback only").WithHint("use --metrics 127.0.0.1:PORT")
	}
	return e, err
}
