package csicmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/ctl/csi"
	"strake/ctl/csi/launcher"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/node/export/attach"
)

type app struct{ *cli.App }

// Commands returns the package's top-level commands.
func Commands(shared *cli.App) []*cobra.Command {
	a := &app{shared}
	return []*cobra.Command{cli.Group("csi", "provide volumes and datasets to Kubernetes", a.serveCommand(), a.launcherCommand())}
}

func (a *app) serveCommand() *cobra.Command {
	var cfg csi.Config
	var endpoint, socket string
	var badConfig func() error
	c := &cobra.Command{
		Use: "serve", Short: "run the CSI controller, the node plugin, or both", Args: cli.ExactArgs(0),
		Long: `Run the Container Storage Interface driver on a Unix socket. The controller manages volumes,
snapshots and reservations. The node plugin attaches and mounts; it needs root, and the
programs of util-linux, e2fsprogs and xfsprogs. deploy/kubernetes has the manifests.`,
		Example: "  strake csi serve --controller\n  strake csi serve --node gpu-17 --launcher /run/strake/launcher.sock",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkConfig(cfg); err != nil {
				return err
			}
			cfg.Version, cfg.Logger, cfg.Host = a.Program.Version, a.Logger(), attach.Local(a.Logger())
			cfg.Launcher = launcher.Remote(socketPath(socket))
			if socket == "" {
				cfg.Launcher = launcher.Self(cmd, a.Logger())
			} else {
				cfg.Program = "/proc/self/exe"
			}
			return a.serve(cmd.Context(), cfg, endpoint, badConfig())
		},
	}
	badConfig = a.DeferConfigError(c)
	f := c.Flags()
	f.StringVar(&endpoint, "endpoint", "/csi/csi.sock", "Unix socket to listen on")
	f.BoolVar(&cfg.Controller, "controller", false, "run the controller")
	f.DurationVar(&cfg.ReservationTTL, "reservation-ttl", 10*time.Minute, "how long reservations last while no controller renews them")
	f.StringVar(&cfg.Node, "node", "", "run the node plugin, for the node with this name")
	f.StringVar(&cfg.Driver, "driver", "", "ublk, nbd or loop (default: the first of these that the kernel has)")
	f.StringVar(&socket, "launcher", "", "socket of the node's launcher (default: start daemons from this process, which suits no container)")
	f.StringToStringVar(&cfg.Tenants.ByNamespace, "namespace-tenant", nil, "NAMESPACE=TENANT, for a namespace that does not use the tenant of its own name; may be repeated")
	f.StringSliceVar(&cfg.Tenants.Shared, "shared-tenant", nil, "tenant whose datasets every namespace may mount; may be repeated")
	f.StringSliceVar(&cfg.Tenants.Backup, "backup-tenant", nil, "tenant of a backup tool such as Velero, whose claims may be made from any tenant's snapshots; may be repeated")
	return c
}

// serve starts a node plugin even without a working cell or configuration, so that kubelet can unmount.
func (a *app) serve(ctx context.Context, cfg csi.Config, endpoint string, badConfig error) error {
	cfg.CellFile = socketPath(endpoint) + ".cell"
	cfg.Dial = func(ctx context.Context) (*client.Cell, error) {
		if badConfig != nil {
			return nil, badConfig
		}
		if err := a.ChooseCell(ctx); err != nil {
			return nil, err
		}
		return client.Dial(ctx, a.ClientConfig())
	}
	serve := func(ctx context.Context, cell *client.Cell) error {
		l, err := a.listen("CSI driver", endpoint)
		if err != nil {
			return err
		}
		cfg.Cell = cell
		return csi.Serve(ctx, l, cfg)
	}
	switch {
	case !cfg.Controller:
		return serve(ctx, nil)
	case badConfig != nil:
		return badConfig
	}
	return a.WithCell(ctx, serve)
}

func checkConfig(cfg csi.Config) error {
	switch {
	case !cfg.Controller && cfg.Node == "":
		return cli.Usagef("--controller or --node NAME is required")
	case !slices.Contains([]string{"", "ublk", "nbd", "loop"}, cfg.Driver):
		return cli.Usagef("--driver %q is not one of ublk, nbd and loop", cfg.Driver)
	case cfg.ReservationTTL < state.MinTTL || cfg.ReservationTTL > state.MaxTTL:
		return cli.Usagef("--reservation-ttl %v: must be from %v to %v", cfg.ReservationTTL, state.MinTTL, state.MaxTTL)
	}
	var err error
	for namespace, tenant := range cfg.Tenants.ByNamespace {
		err = cmp.Or(err, layout.CheckName("namespace", namespace), layout.CheckName("tenant", tenant))
	}
	for _, tenant := range slices.Concat(cfg.Tenants.Shared, cfg.Tenants.Backup) {
		err = cmp.Or(err, layout.CheckName("tenant", tenant))
	}
	if err != nil {
		return cli.Usage(err)
	}
	return nil
}

func (a *app) launcherCommand() *cobra.Command {
	var socket, program string
	c := &cobra.Command{
		Use: "launcher", Short: "start a node's attach and mount daemons for the node plugin", Args: cli.ExactArgs(0),
		Long: `Start the daemons that serve a node's devices and datasets when the node plugin asks, and
resume devices whose daemon has died. It runs in a pod of its own, so that the node plugin can
restart or be upgraded while pods use their volumes. It needs root.

With --program, each node plugin that starts puts its own program into that file. The launcher
then starts new daemons from it, and restarts its mounts with it under the running pods.`,
		Example: "  strake csi launcher --socket /run/strake/launcher.sock",
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			local := launcher.Self(cmd, a.Logger())
			if program != "" {
				local, err = local.Upgradable(program)
			}
			if err != nil {
				return err
			}
			l, err := a.listen("launcher", socket)
			if err != nil {
				return err
			}
			var tasks sync.WaitGroup
			defer tasks.Wait()
			ctx, cancel := context.WithCancel(cmd.Context())
			defer cancel()
			tasks.Go(func() { local.Resume(ctx, attach.Local(a.Logger())) })
			if inPod := os.Getenv("KUBERNETES_SERVICE_HOST") != ""; inPod {
				tasks.Go(func() { launcher.LimitOOMKills(ctx, a.Logger()) })
			}
			return launcher.Serve(ctx, l, local)
		},
	}
	c.Flags().StringVar(&socket, "socket", "/run/strake/launcher.sock", "Unix socket to listen on")
	c.Flags().StringVar(&program, "program", "", "file in which to keep the node plugin's program (default: the daemons run the launcher's own)")
	return c
}

// socketPath returns the path of an endpoint, which may have the unix: prefix that Kubernetes programs use.
func socketPath(endpoint string) string {
	return filepath.Clean(strings.TrimPrefix(strings.TrimPrefix(endpoint, "unix://"), "unix:"))
}

// listen opens a Unix socket that only this user can connect to, and prints its path. It replaces a stale
// socket left by a killed process.
func (a *app) listen(what, endpoint string) (net.Listener, error) {
	path := socketPath(endpoint)
	if strings.Contains(path, ":/") {
		return nil, cli.Usagef("%q is not a Unix socket: give a path, or unix:///PATH", endpoint)
	}
	if conn, err := net.Dial("unix", path); err == nil {
		conn.Close()
		return nil, errs.New(errs.Busy, "listen on "+path, "another process listens there")
	}
	if info, err := os.Lstat(path); err == nil && info.Mode().Type() == fs.ModeSocket {
		_ = os.Remove(path) // if this fails, Listen reports an error
	}
	_ = os.MkdirAll(filepath.Dir(path), 0o755) // likewise
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, errs.As(err, errs.Unavailable, "listen on %s", path)
	}
	if err = os.Chmod(path, 0o600); err == nil {
		err = a.Print(map[string]string{"socket": path}, func(w io.Writer) { fmt.Fprintf(w, "the %s is listening on %s\n", what, path) })
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}
