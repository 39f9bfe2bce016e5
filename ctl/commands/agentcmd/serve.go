package agentcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/telemetry"
	"strake/node/agent"
	"strake/node/peers"
	"strake/proto/agent/agentclient"
)

// CacheFlags are the flags that configure an agent's cache.
type CacheFlags struct {
	dir  string
	size cli.Size
}

// Add defines the flags.
func (c *CacheFlags) Add(f *pflag.FlagSet) {
	f.StringVar(&c.dir, "cache-dir", "", "directory on a local drive for the cache of snapshots, tags and file systems (default: no cache)")
	f.Var(&c.size, "cache-size", "size of the cache; required with --cache-dir")
}

// Apply copies the flags to cfg. It returns a usage error for invalid flags.
func (c *CacheFlags) Apply(cfg *agent.Config) (err error) {
	switch {
	case c.dir == "" && c.size == 0:
		return nil
	case c.dir == "" || c.size == 0:
		return cli.Usagef("--cache-dir and --cache-size must be given together")
	case c.size < agent.MinCacheBytes || c.size > agent.MaxCacheBytes:
		return cli.Usagef("--cache-size %s: must be from 1MiB to 64TiB", c.size.String())
	}
	cfg.CacheBytes = int64(c.size)
	cfg.CacheDir, err = filepath.Abs(c.dir)
	return err
}

type serveOptions struct {
	tenantSockets             string
	socket, metrics           string
	users, groups             []string
	tenantUsers, tenantGroups []string
	everyone, insecure        bool
	cache                     CacheFlags
	pinShare                  cli.Percent
	peerListen                string
	peerRate                  cli.Size
	bufferDir                 string
	bufferSize                cli.Size
}

func (a *app) serveCommand() *cobra.Command {
	var o serveOptions
	c := &cobra.Command{
		Use: "serve", Short: "run an agent", Args: cli.ExactArgs(0),
		Long: `Run the agent, which reads and writes for Python and C programs on this node, and keeps the
node's cache. Root and the agent's own user may connect; the --allow flags add others,
with the agent's own rights. The --map flags instead add users that are confined to a tenant.

Run as root or by the systemd unit, it listens on ` + agentclient.NodeSocket + `.
Run by another user, it becomes that user's own agent for the cell. Programs find either.`,
		Example: "  strake agent serve --cache-dir /mnt/nvme/strake --cache-size 2TiB --allow-group ml\n" +
			"  strake agent serve --socket /tmp/agent.sock --metrics 127.0.0.1:9420",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithTrace(func(trace *client.Trace) error { return a.serve(cmd.Context(), o, trace) })
		},
	}
	f := c.Flags()
	f.StringVar(&o.socket, "socket", "", "path of the Unix socket (default: see above)")
	f.StringVar(&o.tenantSockets, "tenant-sockets", "", "for containers: listen on DIR/TENANT/agent.sock for each directory in this one, confined to that tenant")
	f.StringSliceVar(&o.users, "allow-user", nil, "user who may connect, by name or id; may be repeated")
	f.StringSliceVar(&o.groups, "allow-group", nil, "group whose members may connect, by name or id; may be repeated")
	f.BoolVar(&o.everyone, "allow-everyone", false, "let every user of this node connect")
	f.StringSliceVar(&o.tenantUsers, "map-user", nil, "USER=TENANT: let a user connect, confined to a tenant; may be repeated")
	f.StringSliceVar(&o.tenantGroups, "map-group", nil, "GROUP=TENANT: the same for a group's members; --map-user and earlier groups take precedence")
	o.cache.Add(f)
	f.Var(&o.pinShare, "cache-pin-share", "how much each of several mapped tenants may pin of what the others have not (default 50%)")
	f.StringVar(&o.peerListen, "peer-listen", "", "prefetch tags from other agents, and serve them at HOST:PORT; needs the cache and TLS (default: off)")
	f.Var(&o.peerRate, "peer-rate", "most bytes a second to send to other agents (default 4GiB)")
	f.StringVar(&o.bufferDir, "buffer-dir", "", "directory on a local drive for the burst buffer of checkpoints (default: no buffer)")
	f.Var(&o.bufferSize, "buffer-size", "size of the burst buffer; required with --buffer-dir")
	f.StringVar(&o.metrics, "metrics", "", "serve Prometheus metrics at HOST:PORT/metrics (default: off)")
	f.BoolVar(&o.insecure, network.InsecureFlag, false, "serve metrics beyond loopback without any security")
	a.OnConfigCheck(c, func(*slog.Logger) error { return o.check() })
	return a.WithPprof(c)
}

func (a *app) agentConfig(log *slog.Logger) agent.Config {
	cfg := agent.Config{Client: a.ClientConfig(), Release: a.Program.Version}
	cfg.Client.Logger = log
	return cfg
}

func (a *app) serve(ctx context.Context, o serveOptions, trace *client.Trace) (err error) {
	policy, err := a.ServerPolicy(identity.Node, o.insecure)
	if err != nil {
		return err
	}
	log := a.Logger()
	cfg := a.agentConfig(log)
	if err := o.apply(&cfg); err != nil {
		return err
	}
	cfg.Client.Trace = trace
	if trace != nil && cfg.CacheDir != "" {
		log.Warn("the trace omits the reads that hit the node cache")
	}
	server, err := agent.Start(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.Close()) }()
	var metrics *telemetry.Endpoint
	if o.metrics != "" {
		listen := telemetry.Listen
		if len(cfg.Tenants) > 0 || cfg.TenantSockets != "" {
			listen = telemetry.ListenAmongTenants
		}
		if metrics, err = listen(ctx, policy, o.metrics, log, server.Collectors()...); err != nil {
			return err
		}
		defer metrics.Close()
	}
	err = a.Print(map[string]any{"socket": cfg.Socket, "cell": a.Config.Cell, "metrics": metrics.URL(), "peer_address": server.PeerAddress()}, func(w io.Writer) {
		fmt.Fprintf(w, "the agent for %s is listening on %s\n", a.Config.Cell, cfg.Socket)
	})
	if err = errors.Join(err, cli.AnnounceReady(os.DevNull)); err == nil {
		<-ctx.Done()
	}
	return err
}

// check is for `config check`, which may run as another user than the agent.
func (o serveOptions) check() error {
	o.socket = cmp.Or(o.socket, agentclient.NodeSocket)
	return cmp.Or(o.apply(&agent.Config{}), agent.CheckSocketPath(o.socket))
}

func (o serveOptions) apply(cfg *agent.Config) (err error) {
	if err := o.cache.Apply(cfg); err != nil {
		return err
	}
	if (o.bufferDir == "") != (o.bufferSize == 0) {
		return cli.Usagef("--buffer-dir and --buffer-size must be given together")
	}
	if err := o.applyPeers(cfg); err != nil {
		return err
	}
	cfg.PinPercent = int(o.pinShare)
	cfg.BufferDir, cfg.BufferBytes, cfg.Access.Everyone = o.bufferDir, int64(o.bufferSize), o.everyone
	if cfg.Access.Users, err = resolveIDs("--allow-user", o.users, userID); err != nil {
		return err
	}
	if cfg.Access.Groups, err = resolveIDs("--allow-group", o.groups, groupID); err != nil {
		return err
	}
	cfg.TenantSockets = o.tenantSockets
	if cfg.Tenants, err = o.tenants(); err != nil {
		return err
	}
	switch {
	case o.socket != "":
		cfg.Socket = o.socket
	case os.Geteuid() == 0 || unix.Access(filepath.Dir(agentclient.NodeSocket), unix.W_OK) == nil:
		cfg.Socket = agentclient.NodeSocket
	case o.everyone || len(o.users)+len(o.groups)+len(cfg.Tenants) > 0:
		return cli.Usagef("other users cannot reach your own agent's socket: give --socket, or run the agent as root")
	default:
		cfg.Replace = true // new programs should get this agent, not one that a library started
		cfg.Socket, err = agentclient.PrivateSocket(cfg.Client.Addresses)
	}
	return err
}

func (o serveOptions) applyPeers(cfg *agent.Config) error {
	cfg.PeerListen, cfg.PeerRate = o.peerListen, int64(o.peerRate)
	_, port, _ := net.SplitHostPort(o.peerListen) // an error leaves no port
	_, badPort := strconv.ParseUint(port, 10, 16)
	switch {
	case o.peerRate != 0 && o.peerRate < peers.MinRate:
		return cli.Usagef("--peer-rate %s: must be at least 1MiB", o.peerRate.String())
	case o.peerListen == "" && o.peerRate != 0:
		return cli.Usagef("--peer-rate needs --peer-listen")
	case o.peerListen == "":
		return nil
	case badPort != nil:
		return cli.Usagef("--peer-listen %q: expected HOST:PORT, or :PORT for all addresses", o.peerListen)
	case cfg.CacheDir == "":
		return cli.Usagef("--peer-listen needs --cache-dir and --cache-size")
	}
	return nil
}

// tenants parses --map-user and --map-group.
func (o serveOptions) tenants() (list []agent.TenantUsers, err error) {
	for i, pair := range slices.Concat(o.tenantUsers, o.tenantGroups) {
		who, tenant, _ := strings.Cut(pair, "=")
		m := agent.TenantUsers{Tenant: strings.TrimSpace(tenant)}
		if err := layout.CheckName("tenant", m.Tenant); err != nil {
			return nil, cli.Usagef("%q: expected USER=TENANT or GROUP=TENANT: %v", pair, err)
		}
		if i < len(o.tenantUsers) {
			m.Users, err = resolveIDs("--map-user", []string{who}, userID)
		} else {
			m.Groups, err = resolveIDs("--map-group", []string{who}, groupID)
		}
		if err != nil {
			return nil, err
		}
		list = append(list, m)
	}
	if len(list) > 0 && (o.everyone || len(o.users)+len(o.groups) > 0) {
		return nil, cli.Usagef("--map-user and --map-group cannot be combined with the --allow flags, whose users would not be confined")
	}
	return list, nil
}

// resolveIDs turns names and numbers of users or groups into numbers.
func resolveIDs(flag string, names []string, lookUp func(name string) string) (ids []uint32, err error) {
	for _, name := range names {
		name = strings.TrimSpace(name)
		id, err := strconv.ParseUint(name, 10, 32)
		if err != nil {
			id, err = strconv.ParseUint(lookUp(name), 10, 32)
		}
		if err != nil {
			return nil, cli.Usage(errs.New(errs.InvalidArgument, flag, "%q is not in /etc/passwd or /etc/group", name).
				WithHint("give the numeric id; `id` and `getent group` print it"))
		}
		ids = append(ids, uint32(id))
	}
	return ids, nil
}

func userID(name string) string {
	if u, err := user.Lookup(name); err == nil {
		return u.Uid
	}
	return ""
}

func groupID(name string) string {
	if g, err := user.LookupGroup(name); err == nil {
		return g.Gid
	}
	return ""
}
