package daemoncmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/ctl/commands/agentcmd"
	"strake/ctl/console"
	"strake/ctl/devcell"
	"strake/internal/errs"
	"strake/node/agent"
)

// devConsoleInterval is short because a development cell is cheap to poll.
const devConsoleInterval = 2 * time.Second

func (a *app) devCommand() *cobra.Command {
	o := devcell.Options{Version: a.Program.Version, Network: a.Program.Network, Agent: &agent.Config{}}
	var cache agentcmd.CacheFlags
	var consoleAt string
	c := &cobra.Command{
		Use: "dev", Short: "run a complete cell in this process, for development and evaluation", Args: cli.ExactArgs(0),
		Long: `Run a complete cell in this process: one metadata server, six chunk servers (so volumes
default to 4+2), an agent and the web console. It listens on loopback and stops on Ctrl-C. Its data
is deleted on exit unless --keep or --dir is given; start it with the same --dir to reuse the data.`,
		Example: "  strake dev\n  strake dev --dir /var/tmp/cell --chunkds 4\n  strake dev --listen 127.0.0.1:7500 --metrics 127.0.0.1:9405",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := applyDevFlags(o, cache); err != nil {
				return err
			}
			return a.WithTrace(func(trace *client.Trace) error {
				o.Agent.Client.Trace = trace
				return a.dev(cmd.Context(), o, consoleAt)
			})
		},
	}
	f := c.Flags()
	f.StringVar(&o.Dir, "dir", "", "data directory of the cell (default: a temporary directory, removed on exit)")
	f.BoolVar(&o.Keep, "keep", false, "keep the temporary directory")
	f.IntVar(&o.Chunkds, "chunkds", 6, "number of chunk servers")
	f.StringVar(&o.Listen, "listen", cli.DefaultCell, "address of the metadata server; loopback only")
	f.StringVar(&o.Metrics, "metrics", "", cli.LoopbackMetrics)
	f.StringVar(&consoleAt, "console", "", "address of the web console, on loopback, or off (default: "+console.DefaultAddress+", or a free port if that is in use)")
	f.BoolVar(&o.Calibrate, "calibrate", o.Network == nil, "measure the disk for a second after the start, for 'strake reserve'")
	f.BoolVar(&o.Verbose, "verbose", false, "print the servers' logs")
	cache.Add(f)
	a.OnConfigCheck(c, func(*slog.Logger) error {
		if consoleAt != "" && !strings.EqualFold(consoleAt, "off") {
			if err := cli.CheckAddress("console", consoleAt, true); err != nil {
				return err
			}
		}
		return cmp.Or(applyDevFlags(o, cache), cli.CheckAddress("listen", o.Listen, true), cli.CheckAddress("metrics", cmp.Or(o.Metrics, cli.DefaultCell), true))
	})
	return a.WithPprof(c)
}

func applyDevFlags(o devcell.Options, cache agentcmd.CacheFlags) error {
	if o.Chunkds < 2 || o.Chunkds > devcell.MaxServers {
		return cli.Usagef("--chunkds %d: must be from 2 to %d", o.Chunkds, devcell.MaxServers)
	}
	return cache.Apply(o.Agent)
}

// dev runs a cell until ctx ends or its metadata server fails.
func (a *app) dev(ctx context.Context, o devcell.Options, consoleAt string) (err error) {
	if o.Dir == "" {
		if o.Dir, err = os.MkdirTemp("", "strake-dev-"); err != nil {
			return errs.As(err, errs.Unavailable, "create the cell's directory")
		}
		if !o.Keep {
			defer func() { err = errors.Join(err, os.RemoveAll(o.Dir)) }()
		}
	}
	if o.RDMA, err = a.RDMAHost(nil); err != nil {
		return err
	}
	cell, err := devcell.Start(ctx, o, a.devLogger(o.Verbose), a.Infof)
	if err != nil {
		if ctx.Err() != nil {
			return nil // stopped during startup
		}
		return err
	}
	web, err := a.devConsole(ctx, consoleAt, cell.Address, o)
	if err != nil {
		return errors.Join(err, cell.Stop())
	}
	err = a.Print(map[string]any{"cell": cell.Address, "dir": o.Dir, "chunk_servers": o.Chunkds, "metrics": cell.Metrics.URL(), "agent": cell.Socket, "console": web.URL()},
		func(w io.Writer) { a.devHelp(w, o, cell.Address, cell.Metrics.URL(), web.URL()) })
	if err == nil {
		select {
		case <-ctx.Done():
		case err = <-cell.Meta.Fatal():
		}
	}
	web.Close()
	return errors.Join(err, cell.Stop())
}

// devConsole starts the cell's console. It returns nil if the console is turned off.
func (a *app) devConsole(ctx context.Context, listen, cell string, o devcell.Options) (*console.Console, error) {
	if strings.EqualFold(listen, "off") {
		return nil, nil
	}
	cfg := console.Config{Listen: cmp.Or(listen, console.DefaultAddress), Interval: devConsoleInterval, Version: o.Version, Logger: a.devLogger(o.Verbose),
		Cell: client.Config{Addresses: cell, Network: o.Network, Credentials: &client.Credentials{}}}
	web, err := console.Start(ctx, cfg)
	if listen == "" && errs.KindOf(err) == errs.Busy {
		cfg.Listen = "127.0.0.1:0"
		return console.Start(ctx, cfg)
	}
	return web, err
}

// devLogger returns a logger that logs only warnings and errors unless verbose is set.
func (a *app) devLogger(verbose bool) *slog.Logger {
	level := slog.LevelWarn
	if verbose {
		level = slog.LevelInfo
	}
	options := &slog.HandlerOptions{Level: level}
	if a.JSON() {
		return slog.New(slog.NewJSONHandler(a.Err, options))
	}
	return slog.New(slog.NewTextHandler(a.Err, options))
}

// devHelp prints the cell's addresses and some commands to try.
func (a *app) devHelp(w io.Writer, o devcell.Options, address, metrics, web string) {
	cell := ""
	if address != cli.DefaultCell || address != a.Config.Cell {
		cell = " --cell " + address
	}
	fmt.Fprintf(w, "the cell is up at %s: a metadata server and %d chunk servers, data in %s\n", address, o.Chunkds, o.Dir)
	if web != "" {
		fmt.Fprintf(w, "its console is at %s\n", web)
	}
	fmt.Fprint(w, "\ntry, in another terminal:\n")
	for _, line := range []string{
		"strake%s dataset import docs@v1 /usr/share/doc --keep-links",
		"strake%s fs create runs --size 1GiB",
		"strake%s mount runs ./runs",
		"strake%s checkpoint ls",
		"strake%s status",
	} {
		fmt.Fprintf(w, "  "+line+"\n", cell)
	}
	if metrics != "" {
		fmt.Fprintf(w, "  curl %s\n", metrics)
	}
	fmt.Fprintf(w, "\nend the mount before the cell, with umount ./runs or fusermount3 -u ./runs\nCtrl-C stops it\n")
}
