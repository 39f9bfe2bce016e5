package devcell

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"strake/chunkd"
	"strake/client"
	"strake/client/archive/jobs"
	"strake/client/janitor"
	"strake/internal/errs"
	"strake/internal/network"
	"strake/internal/network/rdma"
	"strake/internal/telemetry"
	"strake/internal/vfs"
	"strake/meta"
	"strake/node/agent"
	"strake/proto/agent/agentclient"
)

const (
	// MaxServers is the most chunk servers that a cell may have.
	MaxServers = 32
	// startTimeout bounds the time until a cell has formed and all its servers are up.
	startTimeout = 60 * time.Second
)

// Options describe a cell in one process.
type Options struct {
	Dir     string
	Keep    bool
	Chunkds int
	Listen  string
	Metrics string
	RDMA    *rdma.Host // used by the chunk servers; may be nil
	Verbose bool
	Version string
	Network network.Network // used by the servers; nil means TCP
	// ReserveBytes and Calibrate are passed on to chunkd.Config.
	ReserveBytes int64
	Calibrate    bool
	// Agent, if not nil, configures an agent. The cell fills in its address and its socket.
	Agent *agent.Config
}

// Cell is a running cell.
type Cell struct {
	Address string
	Meta    *meta.Server
	chunkds []*chunkd.Server
	janitor *janitor.Janitor
	agent   *agent.Server       // nil means none
	Socket  string              // the agent's, or empty
	Metrics *telemetry.Endpoint // nil means none
}

// Start starts a cell and reports its progress. It returns when all chunk servers
// are registered. Their devices share one disk in equal parts.
func Start(ctx context.Context, o Options, log *slog.Logger, progress func(format string, args ...any)) (*Cell, error) {
	devices, err := devDevices(o)
	if err != nil {
		return nil, err
	}
	progress("starting a metadata server at %s, data in %s", o.Listen, o.Dir)
	m, err := meta.Start(ctx, meta.Config{Listen: o.Listen, Dir: filepath.Join(o.Dir, "meta"), Logger: log, Version: o.Version, Policy: network.Policy{Network: o.Network}})
	if err != nil {
		return nil, err
	}
	d := &Cell{Meta: m, Address: m.Addr().String()}
	d.janitor = janitor.New(client.Config{Addresses: d.Address, Network: o.Network, Logger: log, Credentials: &client.Credentials{}})
	ready, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err = d.startChunkds(ready, devices, o, log, progress); err == nil {
		d.startAgent(ready, o, log)
		err = d.serveMetrics(ctx, o.Metrics, log)
	}
	if err != nil {
		return nil, errors.Join(err, d.Stop())
	}
	return d, nil
}

// startChunkds starts a chunk server on each device, one after another: ids are assigned in the order of
// registration, and users expect the number in a server's name to be its id.
func (d *Cell) startChunkds(ctx context.Context, devices []string, o Options, log *slog.Logger, progress func(format string, args ...any)) error {
	progress("starting %d chunk servers", len(devices))
	for i, dir := range devices {
		s, err := chunkd.Start(ctx, chunkd.Config{ReserveBytes: o.ReserveBytes, Calibrate: o.Calibrate, Cell: d.Address, Listen: "127.0.0.1:0", Control: "127.0.0.1:0",
			Domain: fmt.Sprintf("dev/dev/server-%d", i+1), Devices: []string{dir}, AllowFormat: true,
			Recoverer: jobs.Server{Janitor: d.janitor}, ServeNames: d.janitor.ServeNames, Logger: log, Version: o.Version,
			Policy: network.Policy{Network: o.Network, RDMA: o.RDMA}, FS: sharedBy(len(devices))})
		if err != nil {
			return errs.Wrap(err, "chunk server %d", i+1)
		}
		d.chunkds = append(d.chunkds, s)
		progress("%d of %d chunk servers are up", i+1, len(devices))
	}
	return nil
}

// startAgent starts the user's own agent for this cell, where libraries look for it. It
// replaces an agent of an earlier cell at the same address. The cell works without it.
func (d *Cell) startAgent(ctx context.Context, o Options, log *slog.Logger) {
	if o.Agent == nil {
		return
	}
	cfg := *o.Agent
	cfg.Client, cfg.Replace, cfg.Release = client.Config{Addresses: d.Address, Logger: log, Credentials: &client.Credentials{}, Trace: cfg.Client.Trace}, true, o.Version
	var err error
	cfg.Socket, err = agentclient.PrivateSocket(d.Address)
	if err == nil {
		d.agent, err = agent.Start(ctx, cfg)
	}
	if err != nil {
		log.Warn("running without an agent", "err", err)
		return
	}
	d.Socket = cfg.Socket
}

// sharedBy returns a function that opens devices which share one disk.
func sharedBy(devices int) func(dir string) (vfs.FS, error) {
	return func(dir string) (vfs.FS, error) {
		below, err := vfs.NewOS(dir)
		if err != nil {
			return nil, err
		}
		return vfs.NewShare(below, devices), nil
	}
}

// Stop stops everything, the metadata server last.
func (d *Cell) Stop() error {
	d.Metrics.Close()
	var err error
	if d.agent != nil {
		err = d.agent.Close()
	}
	var group errgroup.Group
	for _, s := range d.chunkds {
		group.Go(s.Close)
	}
	return errors.Join(err, group.Wait(), d.Meta.Close())
}

// devDevices creates a directory for each chunk server.
func devDevices(o Options) (list []string, err error) {
	for i := range o.Chunkds {
		dir := filepath.Join(o.Dir, fmt.Sprintf("chunkd-%d", i+1))
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return nil, errs.As(err, errs.Unavailable, "create a chunk server's directory")
		}
		list = append(list, dir)
	}
	return list, nil
}

// serveMetrics serves the metrics of all the cell's servers at one endpoint. Those of chunk servers have the
// label server. With an endpoint per server, the metrics of the Go runtime and of the machine would be
// counted once for every server.
func (d *Cell) serveMetrics(ctx context.Context, address string, log *slog.Logger) (err error) {
	if address == "" {
		return nil
	}
	roles := []prometheus.Collector{d.Meta.Figures()}
	for _, s := range d.chunkds {
		roles = append(roles, prometheus.WrapCollectorWith(prometheus.Labels{"server": strconv.FormatUint(uint64(s.ID()), 10)}, s.Figures()))
	}
	if d.agent != nil {
		roles = append(roles, d.agent.Collectors()...)
	}
	d.Metrics, err = telemetry.ListenOnLoopback(ctx, address, log, roles...)
	return err
}
