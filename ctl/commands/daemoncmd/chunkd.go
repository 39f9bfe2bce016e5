package daemoncmd

import (
	"cmp"
	"log/slog"
	"net/netip"

	"github.com/spf13/cobra"

	"strake/chunkd"
	"strake/client/archive/jobs"
	"strake/client/janitor"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/network"
)

// minCapacity is the minimum of --capacity, in bytes.
const minCapacity = 128 << 20

func (a *app) chunkdCommand() *cobra.Command {
	return cli.Group("chunkd", "run chunk servers", a.chunkdServe())
}

func (a *app) chunkdServe() *cobra.Command {
	var cfg chunkd.Config
	var insecure bool
	var stale []uint
	var capacity cli.Size
	var node kubernetesNode
	maintenance := newMaintenanceFlags()
	c := &cobra.Command{
		Use: "serve --device DIR", Short: "run a chunk server", Args: cli.ExactArgs(0),
		Example: "  strake chunkd serve --device /mnt/nvme0 --device /mnt/nvme1 --cell a:7400,b:7400,c:7400 --domain zone1/rack7/host3\n" +
			"  strake chunkd serve --device /tmp/d0 --emulate-device read=60MiB,write=60MiB,iops=4000,latency=100us",
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			cfg.Cell = a.Config.Cell
			if cfg.Policy, err = a.ServerPolicy(identity.Chunk, insecure); err != nil {
				return err
			}
			cfg.Logger, cfg.Version = a.Logger(), a.Program.Version
			if cfg.Policy.RDMA, err = a.RDMAHost(cfg.Logger); err != nil {
				return err
			}
			if err := maintenance.into(&cfg.Upkeep); err != nil {
				return cli.Usage(err)
			}
			if err := limitCapacity(&cfg, capacity); err != nil {
				return cli.Usage(err)
			}
			cfg.Domain, err = node.domain(cmd.Context(), cfg.Domain, cfg.Logger)
			if err != nil {
				return err
			}
			for _, id := range stale {
				cfg.AcceptStale = append(cfg.AcceptStale, uint64(id))
			}
			asClient := a.ClientConfig()
			asClient.Logger, asClient.Owner = cfg.Logger, "" // Each job sets its own owner name.
			recoverer := janitor.New(asClient)
			cfg.Recoverer = jobs.Server{Janitor: recoverer}
			cfg.ServeNames = recoverer.ServeNames
			cfg.Ready = func() { announceReady(cfg.Logger) }
			return chunkd.Run(cmd.Context(), cfg)
		},
	}
	f := c.Flags()
	f.StringArrayVar(&cfg.Devices, "device", nil, "device directory; may be repeated")
	f.BoolVar(&cfg.AllowFormat, "allow-format", false, "format an empty directory even where the cell is missing a device; pass it for one start only")
	f.UintSliceVar(&stale, "accept-stale", nil, "last resort: use the device with this id although it is an old copy; writes since the copy may be lost")
	f.StringVar(&cfg.Listen, "listen", "127.0.0.1:7410", "address to listen on for data")
	f.StringVar(&cfg.Control, "control", "", "address to listen on for control calls (default: the data port + 1000)")
	f.StringVar(&cfg.Advertise, "advertise", "", "data address to advertise to clients (default: --listen)")
	f.StringVar(&cfg.AdvertiseControl, "advertise-control", "", "control address to advertise (default: --control)")
	f.Var((*cli.Tier)(&cfg.Tier), "tier", "tier of all its devices: hot or warm")
	f.StringVar(&cfg.Domain, "domain", "", "failure domain, zone/rack/host (default: the host's name)")
	node.add(f)
	f.StringVar(&cfg.Emulate, "emulate-device", "", "throttle each device: read=60MiB,write=60MiB,iops=4000,latency=100us")
	f.Var(&capacity, "capacity", "maximum size of each device (default 0: its whole file system)")
	f.StringVar(&cfg.Metrics, "metrics", "", "serve Prometheus metrics at HOST:PORT/metrics (default: off)")
	f.Var((*qosSwitch)(&cfg.FIFO), "qos", "on: schedule by class, reservation, weight and limit; off: first come, first served")
	f.BoolVar(&cfg.Calibrate, "calibrate", true, "measure each device for a second after the start, for 'strake reserve'")
	maintenance.add(f)
	addTuningFlags(f, &cfg)
	f.BoolVar(&insecure, network.InsecureFlag, false, "serve peers without TLS, also beyond loopback; they have every right")
	_ = c.MarkFlagRequired("device")
	a.OnConfigCheck(c, func(log *slog.Logger) error {
		cfg.Logger = log
		if len(cfg.Devices) == 0 {
			cfg.Devices = []string{"one that the command line gives"}
		}
		return cmp.Or(node.check(), maintenance.into(&cfg.Upkeep), limitCapacity(&cfg, capacity), cfg.Check(int64(capacity)), a.checkRequiredRDMA())
	})
	return a.WithPprof(c)
}

// limitCapacity applies --capacity.
func limitCapacity(cfg *chunkd.Config, capacity cli.Size) error {
	if capacity > 0 && capacity < minCapacity {
		return errs.New(errs.InvalidArgument, "serve chunks", "a capacity of %s: too small for the log and the reserve", capacity.String()).
			WithHint("give at least %dMiB", minCapacity>>20)
	}
	if capacity > 0 {
		cfg.FS = limited(uint64(capacity))
	}
	return nil
}

// qosSwitch is the flag --qos=on|off. Its value is true for off.
type qosSwitch bool

func (q *qosSwitch) String() string {
	if *q {
		return "off"
	}
	return "on"
}

func (*qosSwitch) Type() string { return "on|off" }

func (q *qosSwitch) Set(text string) error {
	if text != "on" && text != "off" {
		return cli.Usagef("--qos %s: on or off", text)
	}
	*q = text == "off"
	return nil
}

// checkRequiredRDMA fails if a chunk server would not start here for lack of an RDMA device.
func (a *app) checkRequiredRDMA() error {
	host, err := a.RDMAHost(nil)
	if host.Requires() {
		if _, why := host.Check(netip.Addr{}); why != nil {
			return why.Refusal("the server")
		}
	}
	return err
}
