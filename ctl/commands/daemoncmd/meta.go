package daemoncmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/ctl/commands/cacmd"
	"strake/internal/discovery"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/meta"
)

// memberTimeout bounds the addition or removal of a metadata server. It allows for a new server to copy the
// state first.
const memberTimeout = time.Minute

// minRebuildAfter is the minimum value of --rebuild-after.
const minRebuildAfter = 10 * time.Second

func (a *app) metaCommand() *cobra.Command {
	return cli.Group("meta", "run and manage metadata servers", a.metaServe(), a.metaList(), a.metaAdd(), a.metaRemove(), a.metaBackup(), a.metaRestore(), a.metaRecover())
}

func (a *app) metaList() *cobra.Command {
	return &cobra.Command{
		Use: "ls", Short: "list the metadata servers", Args: cli.ExactArgs(0), Example: "  strake meta ls",
		RunE: func(c *cobra.Command, _ []string) error {
			return a.WithCell(c.Context(), func(ctx context.Context, cell *client.Cell) error {
				s, err := cell.Status(ctx)
				if err != nil {
					return err
				}
				return a.Print(map[string]any{"metadata_servers": cli.OrEmpty(s.Members)}, func(w io.Writer) { cli.MemberTable(w, s.Members) })
			})
		},
	}
}

func (a *app) metaServe() *cobra.Command {
	var cfg meta.Config
	var peers string
	var insecure bool
	shardLength := cli.Size(64 << 20)
	c := &cobra.Command{
		Use: "serve --dir DIR", Short: "run a metadata server", Args: cli.ExactArgs(0),
		Long: `Run a metadata server. Run the same command on each of 1, 3 or 5 servers, listing all of
them in --peers: the cell forms once, when all of them are reachable and empty. Without
--peers a server forms a single-member cell. A server that joins later lists existing
members in --peers, not itself, and waits to be added: strake meta add ADDRESS.

With etcd, --cell etcd://HOST:PORT/CELL registers the server under the cell's name for
clients and chunk servers, and replaces --peers: the first --bootstrap servers to register
form the cell.`,
		Example: "  strake meta serve --dir /var/lib/strake/meta\n" +
			"  strake meta serve --dir /var/lib/strake/meta --listen a:7400 --peers a:7400,b:7400,c:7400\n" +
			"  strake meta serve --dir /var/lib/strake/meta --listen d:7400 --peers a:7400\n" +
			"  strake meta serve --dir /var/lib/strake/meta --listen a:7400 --cell etcd://e1,e2,e3/prod --bootstrap 3",
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := a.applyMetaFlags(&cfg, shardLength, peers); err != nil {
				return err
			}
			if cfg.Policy, err = a.ServerPolicy(identity.Meta, insecure); err != nil {
				return err
			}
			cfg.Logger, cfg.Version = a.Logger(), a.Program.Version
			cfg.Ready = func() { announceReady(cfg.Logger) }
			return meta.Run(cmd.Context(), cfg)
		},
	}
	f := c.Flags()
	f.StringVar(&cfg.Dir, "dir", "", "directory for the Raft log and snapshots, ideally on a dedicated device")
	f.StringVar(&cfg.Listen, "listen", cli.DefaultCell, "address to listen on")
	f.StringVar(&cfg.Advertise, "advertise", "", "address that others connect to, and the server's permanent identity (default: --listen)")
	f.StringVar(&cfg.Metrics, "metrics", "", "serve Prometheus metrics at HOST:PORT/metrics (default: disabled)")
	f.StringVar(&peers, "peers", "", "all initial members of a new cell, or members of the cell to join (default: this server only)")
	f.IntVar(&cfg.Bootstrap, "bootstrap", 3, "number of initial members, when using etcd instead of --peers")
	f.Var(&shardLength, "shard-length", "maximum shard size, a power of two from 4MiB to 1GiB; applied when the cell forms")
	f.DurationVar(&cfg.RebuildAfter, "rebuild-after", 10*time.Minute, "how long a chunk server may be down before its shards are rebuilt; use the same value on every server")
	f.BoolVar(&cfg.RenewExpired, "renew-expired", false, "also renew certificates that have expired, to revive a cell; remove it afterwards")
	f.BoolVar(&insecure, network.InsecureFlag, false, "serve peers without TLS, also beyond loopback; they have every right")
	_ = c.MarkFlagRequired("dir")
	a.OnConfigCheck(c, func(warnings *slog.Logger) error {
		if err := a.applyMetaFlags(&cfg, shardLength, peers); err != nil {
			return err
		}
		// This is not an error, because a server that joins a cell later is configured like this.
		if own := cmp.Or(cfg.Advertise, cfg.Listen); len(cfg.Peers) > 0 && !slices.Contains(cfg.Peers, own) {
			warnings.Warn("this server is not among its peers, so it can only join a cell that exists", "address", own, "peers", peers,
				"hint", "for a new cell, set listen or advertise to this machine's entry in peers")
		}
		return cfg.Check()
	})
	return a.WithPprof(c)
}

func (a *app) applyMetaFlags(cfg *meta.Config, shardLength cli.Size, peers string) error {
	if cfg.RebuildAfter < minRebuildAfter {
		return cli.Usage(errs.New(errs.InvalidArgument, "serve metadata", "a rebuild delay of %v is too short: a restarting server would be marked lost", cfg.RebuildAfter).
			WithHint("set --rebuild-after to at least %v", minRebuildAfter))
	}
	if n := shardLength; n != 0 && (n < layout.FirstShardLength || n > layout.MaxShardLength || n&(n-1) != 0) {
		return cli.Usagef("--shard-length %s: expected a power of two from 4MiB to 1GiB", n.String())
	}
	cfg.ShardLength = int64(shardLength)
	cfg.Peers = splitList(peers)
	if discovery.IsURL(a.Config.Cell) {
		cfg.Directory = a.Config.Cell
	}
	return nil
}

func (a *app) metaAdd() *cobra.Command {
	return a.memberVerb("add ADDRESS", "add a running, empty metadata server to the cell",
		"  strake meta serve --dir /var/lib/strake/meta --listen d:7400 --peers a:7400\n  strake meta add d:7400",
		func(ctx context.Context, cell *client.Cell, address string) error {
			if err := cell.AddMember(ctx, address); err != nil {
				return err
			}
			return a.Print(map[string]any{"added": address}, func(w io.Writer) { fmt.Fprintln(w, "added", address) })
		})
}

func (a *app) metaRemove() *cobra.Command {
	var revoke bool
	c := a.memberVerb("rm ADDRESS", "remove a metadata server from the cell, and revoke its key", "  strake meta rm b:7400",
		func(ctx context.Context, cell *client.Cell, address string) error {
			retired, err := cell.RetireMember(ctx, address, revoke)
			if err != nil {
				return err
			}
			return cacmd.PrintRetired(a.App, address, "removed "+address, retired)
		})
	c.Flags().BoolVar(&revoke, "revoke", true, "revoke its key; give --revoke=false if it will rejoin with an empty directory and the same certificate")
	return c
}

func (a *app) memberVerb(use, short, example string, do func(context.Context, *client.Cell, string) error) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short, Args: cli.ExactArgs(1), Example: example,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				ctx, cancel := context.WithTimeout(ctx, memberTimeout)
				defer cancel()
				return do(ctx, cell, args[0])
			})
		},
	}
}

// splitList splits a comma-separated list and drops empty parts.
func splitList(s string) []string {
	var list []string
	for p := range strings.SplitSeq(s, ",") {
		p = strings.TrimSpace(p)
		if p != "" {
			list = append(list, p)
		}
	}
	return list
}
