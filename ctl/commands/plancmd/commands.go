package plancmd

import (
	"math/bits"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/ctl/capacity"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/repair/reconcile"
	"strake/meta/state"
)

// Limits of the flags. Within them no estimate overflows.
const (
	maxServers     = 100_000
	maxNodes       = 100_000
	minDeviceBytes = 1 << 30
	maxDeviceBytes = 1 << 50
	minRate        = 1 << 20
	minGbps        = 0.01
	maxGbps        = 100_000
)

// options are the command's flags.
type options struct {
	servers, devices, k, m int
	racks                  int
	deviceSize             cli.Size
	read, write            cli.Size
	linkGbps, nodeGbps     float64
	nodes                  int
	shardLength            cli.Size
	fill, share, afr       percent
	rebuildAfter           time.Duration
}

// Commands returns the package's top-level commands.
func Commands(a *cli.App) []*cobra.Command {
	o := options{read: 6e9, write: 3e9, shardLength: layout.DefaultShardLength, fill: 70, share: 10, afr: 1}
	c := &cobra.Command{
		Use: "plan", Short: "estimate space, throughput, rebuild time and loss probability for given hardware", Args: cli.ExactArgs(0),
		Long: `Estimate what a cell of equal servers can do. The command needs no cell.

The lines read and write are the limits of the devices and links. --nodes adds what one client
node and all of them can expect in long streams, if their CPUs keep up. The rebuild time is
that of the busiest device or link. Loss probabilities are given for a new cell, and for the
worst case after many rebuilds and expansions. They leave out failures with a common cause.
ctl/capacity/README.md states the model.`,
		Example: "  strake plan --servers 12 --devices 8 --device-size 7.68TB --nodes 64\n" +
			"  strake plan --servers 200 --devices 12 --device-size 15.36TB --k 8 --m 3 --shard-length 1GiB --link-gbps 400",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.check(); err != nil {
				return err
			}
			r := reportOf(o.cell(), capacity.Nodes{Count: o.nodes, LinkRate: o.nodeGbps * 1e9 / 8})
			r.addRacks(o.racks)
			r.showStreams = cmd.Flags().Changed("nodes") || cmd.Flags().Changed("node-link-gbps")
			return a.Print(r, r.text)
		},
	}
	f := c.Flags()
	f.IntVar(&o.servers, "servers", 0, "number of chunk servers (required)")
	f.IntVar(&o.devices, "devices", 0, "devices in each server (required)")
	f.IntVar(&o.racks, "racks", 1, "number of racks, over which the servers are spread evenly")
	f.Var(&o.deviceSize, "device-size", "size of each device, such as 7.68TB (required)")
	f.Var(&o.read, "read-bandwidth", "bytes per second that one device reads")
	f.Var(&o.write, "write-bandwidth", "bytes per second that one device writes, sustained")
	f.Float64Var(&o.linkGbps, "link-gbps", 200, "network bandwidth of each server, in gigabits per second")
	f.IntVar(&o.nodes, "nodes", 16, "number of client nodes that read at the same time")
	f.Float64Var(&o.nodeGbps, "node-link-gbps", 400, "network bandwidth of each client node, in gigabits per second")
	f.IntVar(&o.k, "k", 4, "data shards")
	f.IntVar(&o.m, "m", 2, "parity shards")
	f.Var(&o.shardLength, "shard-length", "the cell's shard length, a power of two from 4MiB to 1GiB")
	f.Var(&o.fill, "fill", "how full the devices are, parity included")
	f.Var(&o.share, "rebuild-share", "the part of each device's and link's bandwidth that rebuilds get")
	f.Var(&o.afr, "afr", "annual failure rate of a device")
	f.DurationVar(&o.rebuildAfter, "rebuild-after", reconcile.DefaultLimits().RebuildAfter, "how long a device is down before its rebuild starts")
	return []*cobra.Command{c}
}

// check refuses a cell that cannot exist.
func (o *options) check() error {
	switch {
	case o.servers == 0 || o.devices == 0 || o.deviceSize == 0:
		return cli.Usagef("--servers, --devices and --device-size are required, and must be above 0")
	case o.k < 1 || o.k > layout.MaxData || o.m < 1 || o.m > layout.MaxParity:
		return cli.Usagef("--k must be 1 to %d, and --m 1 to %d", layout.MaxData, layout.MaxParity)
	case o.servers < o.k+o.m || o.servers > maxServers:
		return cli.Usagef("--servers must be %d to %d for geometry %d+%d; choose another with --k and --m", o.k+o.m, maxServers, o.k, o.m)
	case o.racks < 1 || o.racks > o.servers:
		return cli.Usagef("--racks must be 1 to the number of servers")
	case o.devices < 1 || o.devices > state.MaxServerDevices:
		return cli.Usagef("--devices must be 1 to %d: it counts the devices of one server", state.MaxServerDevices)
	case o.deviceSize < minDeviceBytes || o.deviceSize > maxDeviceBytes:
		return cli.Usagef("--device-size must be 1GiB to 1PiB; give it a unit, as in 7.68TB")
	case o.read < minRate || o.write < minRate:
		return cli.Usagef("--read-bandwidth and --write-bandwidth must be at least 1MiB/s; give them a unit, as in 6GB/s")
	case !(o.linkGbps >= minGbps && o.linkGbps <= maxGbps):
		return cli.Usagef("--link-gbps must be %v to %v", minGbps, maxGbps)
	case o.nodes < 1 || o.nodes > maxNodes:
		return cli.Usagef("--nodes must be 1 to %d", maxNodes)
	case !(o.nodeGbps >= minGbps && o.nodeGbps <= maxGbps):
		return cli.Usagef("--node-link-gbps must be %v to %v", minGbps, maxGbps)
	case o.shardLength < layout.FirstShardLength || o.shardLength > layout.MaxShardLength || bits.OnesCount64(uint64(o.shardLength)) != 1:
		return cli.Usagef("--shard-length must be a power of two from 4MiB to 1GiB")
	case o.fill < 1 || o.fill > 95:
		return cli.Usagef("--fill must be 1%% to 95%%; the last 5%% of each device are reserved")
	case o.share < 1:
		return cli.Usagef("--rebuild-share must be 1%% to 100%%")
	case o.rebuildAfter < 0:
		return cli.Usagef("--rebuild-after must not be negative")
	}
	return nil
}

func (o *options) cell() capacity.Cell {
	limits := reconcile.DefaultLimits()
	return capacity.Cell{
		Servers: o.servers, Devices: o.devices, DeviceBytes: float64(o.deviceSize),
		ReadRate: float64(o.read), WriteRate: float64(o.write), LinkRate: o.linkGbps * 1e9 / 8,
		Geometry: layout.Geometry{K: uint8(o.k), M: uint8(o.m)}, ShardLength: float64(o.shardLength), Fill: float64(o.fill) / 100,
		RebuildShare: float64(o.share) / 100, RebuildAfter: o.rebuildAfter, FailureRate: float64(o.afr) / 100,
		Scatter: placement.ScatterFor(o.servers * o.devices), Rebuilds: limits.Rebuild, RebuildsPerDevice: limits.PerTarget,
	}
}

// percent is a flag's value above 0 and up to 100, with or without a percent sign.
type percent float64

// Set implements pflag.Value.
func (p *percent) Set(text string) error {
	v, err := strconv.ParseFloat(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(text), "%")), 64)
	if err != nil || !(v > 0 && v <= 100) {
		return errs.New(errs.InvalidArgument, "", "expected a percentage above 0 and up to 100").WithHint("write it as 70%% or 0.5%%")
	}
	*p = percent(v)
	return nil
}

// String implements pflag.Value.
func (p *percent) String() string { return strconv.FormatFloat(float64(*p), 'g', -1, 64) + "%" }

// Type implements pflag.Value.
func (*percent) Type() string { return "percent" }
