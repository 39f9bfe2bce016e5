package exportcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/network"
	"strake/internal/textfile"
	"strake/node/export/nvmet"
)

// maxHostsFile bounds --hosts-file, in bytes.
const maxHostsFile = 4 << 20

func (a *app) nvmeCommand() *cobra.Command {
	return cli.Group("nvme", "export volumes with NVMe over TCP or RDMA", a.nvmeServe(), a.nvmeCleanup())
}

// nvmeOptions are the flags of nvme serve.
type nvmeOptions struct {
	nvmet.Config
	listen, hostsFile string
	allowed           []string
	insecure          bool
	hasCredentials    bool
}

func (a *app) nvmeServe() *cobra.Command {
	var o nvmeOptions
	c := &cobra.Command{
		Use: "serve VOLUME[@SNAPSHOT]...", Short: "run an NVMe over Fabrics gateway",
		Long: `Export volumes through the kernel's NVMe target, and print the command that connects to
each. The gateway needs root and runs until it is stopped. Every write that it acknowledges
is durable. Snapshots and tags are read-only. A volume that is gone or has another writer is
logged and left out, unless that leaves none.

Beyond loopback, and in a cell with TLS, every host must authenticate with a DH-HMAC-CHAP secret
from --hosts-file, unless you pass the insecure flag. The data is not encrypted.

For failover, run a gateway on each of two machines, each with its own --multipath-id, and
connect to both. One is active. The other takes over when the active one dies.`,
		Example: "  strake nvme serve train\n" +
			"  strake nvme serve train scratch --transport rdma --listen 192.0.2.11:4420 --hosts-file /etc/strake/nvme-hosts\n" +
			"  strake nvme serve train --listen 192.0.2.12 --hosts-file /etc/strake/nvme-hosts --multipath-id 2",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cli.Usagef("%s needs at least one volume", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if o.Volumes, err = exportNames(args); err != nil {
				return err
			}
			o.Logger, o.Guard = a.Logger(), a.nvmeGuard
			policy, err := a.ClientPolicy()
			if err != nil {
				return err
			}
			o.hasCredentials = policy.Credentials != nil
			if err := o.complete(cmd.Context()); err != nil {
				return err
			}
			return a.WithVolume(cmd.Context(), "serve NVMe", args[0], func(ctx context.Context, cell *client.Cell) error {
				return a.serveNVMe(ctx, cell, o.Config)
			})
		},
	}
	f := c.Flags()
	f.StringVar(&o.Transport, "transport", "tcp", "tcp or rdma")
	f.StringVar(&o.listen, "listen", fmt.Sprintf("127.0.0.1:%d", nvmet.DefaultPort), "address for initiators, HOST[:PORT]")
	f.StringSliceVar(&o.allowed, "allow-host", nil, "admit the host with this NQN without a secret; may be repeated (default: any host, unless --hosts-file is given)")
	f.StringVar(&o.hostsFile, "hosts-file", "", "admit the hosts in this file, one a line: HOSTNQN [SECRET [CONTROLLER-SECRET]]")
	f.IntVar(&o.MultipathID, "multipath-id", 0, fmt.Sprintf("this gateway's number among those that export the same volumes, 1 to %d (default: no multipath)", nvmet.MaxMultipathID))
	f.StringVar(&o.Driver, "driver", "", "block driver behind the target, ublk or nbd (default: ublk if this kernel can resize its devices, else nbd)")
	cli.JobFlag(c)
	f.StringVar(&o.Class, "class", "", "QoS class of the I/O (default: the volume's)")
	f.DurationVar(&o.IOTimeout, "io-timeout", 0, "fail a request that has waited this long for servers or space (default: wait without limit)")
	onFullFlag(c, &o.OnFull)
	f.BoolVar(&o.Force, "force", false, "take the volumes over from their current writers")
	f.BoolVar(&o.insecure, network.InsecureFlag, false, "serve hosts that do not authenticate, also beyond loopback or in a cell with TLS")
	return a.WithPprof(c)
}

// complete fills in the configuration, and rejects invalid settings before the cell is dialed.
func (o *nvmeOptions) complete(ctx context.Context) (err error) {
	if o.Listen, err = nvmet.ResolveAddress(ctx, o.listen); err != nil {
		return cli.Usage(err)
	}
	if o.hostsFile != "" {
		o.Hosts, err = readHostsFile(o.hostsFile, o.Logger)
		if err != nil {
			return err
		}
	}
	for _, nqn := range o.allowed {
		o.Hosts = append(o.Hosts, nvmet.Host{NQN: nqn})
	}
	if o.Driver == "auto" {
		o.Driver = ""
	}
	if err := o.Check(); err != nil {
		return cli.Usage(err)
	}
	if !o.Listen.Addr().IsLoopback() && !o.insecure && !nvmet.Authenticated(o.Hosts) {
		return errs.Unsecured.Mark(errs.New(errs.PermissionDenied, "listen on "+o.Listen.String(), "the address is not on loopback and hosts could connect without authentication").
			WithHint("give every host a secret in --hosts-file, listen on 127.0.0.1, or pass --%s", network.InsecureFlag))
	}
	if o.hasCredentials && !o.insecure && !nvmet.Authenticated(o.Hosts) {
		return errs.Unsecured.Mark(errs.New(errs.PermissionDenied, "listen on "+o.Listen.String(), "the cell uses TLS, and any user of this machine could connect without authentication").
			WithHint("give every host a secret in --hosts-file, use `strake attach` on this machine, or pass --%s", network.InsecureFlag))
	}
	return nvmet.Available(o.Transport)
}

// readHostsFile skips and logs invalid lines, so they admit no host. It fails if the file has only invalid
// lines.
func readHostsFile(path string, log *slog.Logger) ([]nvmet.Host, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, errs.As(err, errs.InvalidArgument, "read the hosts file")
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxHostsFile+1))
	if err != nil {
		return nil, errs.As(err, errs.InvalidArgument, "read the hosts file")
	}
	if len(text) > maxHostsFile {
		return nil, errs.New(errs.TooLarge, "read "+path, "a hosts file holds at most %d MiB", maxHostsFile>>20)
	}
	hosts, whole := nvmet.ParseHosts(text)
	if whole == nil {
		return hosts, nil
	}
	var invalid []error
	for i, line := range strings.Split(string(textfile.Decode(text)), "\n") {
		if entry, _, _ := strings.Cut(line, "#"); strings.TrimSpace(entry) == "" {
			continue
		}
		host, err := nvmet.ParseHosts([]byte(strings.Repeat("\n", i) + line)) // so that the error has the line's number
		if err != nil {
			invalid = append(invalid, err)
		}
		hosts = append(hosts, host...)
	}
	if len(hosts) == 0 {
		return nil, errs.Wrap(whole, "read %s", path)
	}
	for _, err := range invalid {
		log.Warn("skipping an invalid host", "file", path, "err", err, "hint", errs.HintOf(err))
	}
	return hosts, nil
}

// nvmeExport is an export as the command prints it.
type nvmeExport struct {
	nvmet.Export
	Connect string `json:"connect"`
}

func (a *app) serveNVMe(ctx context.Context, cell *client.Cell, cfg nvmet.Config) error {
	a.warnUnprotected(prepareBlockDaemon())
	cfg.Volumes = shortNames(cell, cfg.Volumes)
	gateway, err := nvmet.Start(ctx, cell, cfg)
	if err != nil {
		if ctx.Err() != nil {
			return nil // stopped during startup
		}
		return err
	}
	var exports []nvmeExport
	for _, e := range gateway.Exports() {
		exports = append(exports, nvmeExport{e, connectCommand(cfg, e.NQN)})
	}
	err = a.Print(map[string]any{"transport": cfg.Transport, "listen": cfg.Listen, "exports": exports}, func(w io.Writer) {
		for _, e := range exports {
			fmt.Fprintf(w, "%s is exported (%s). On an initiator, run:\n  %s\nIt appears as /dev/disk/by-id/nvme-uuid.%s\n", e.Volume, e.State, e.Connect, e.UUID)
		}
	})
	if err == nil {
		select {
		case <-ctx.Done():
		case err = <-gateway.Failed():
		}
	}
	return errors.Join(err, gateway.Close())
}

// connectCommand returns the nvme-cli command for a subsystem. It makes I/O wait for a
// gateway without limit, and names the secrets by shell variables.
func connectCommand(cfg nvmet.Config, nqn string) string {
	line := fmt.Sprintf("nvme connect -t %s -a %s -s %d -n %s --reconnect-delay 2 --ctrl-loss-tmo -1",
		cfg.Transport, connectAddress(cfg.Listen.Addr()), cfg.Listen.Port(), nqn)
	var host, controller string
	for _, h := range cfg.Hosts {
		if h.Secret != "" {
			host = ` --dhchap-secret "$SECRET"`
		}
		if h.ControllerSecret != "" {
			controller = ` --dhchap-ctrl-secret "$CONTROLLER_SECRET"`
		}
	}
	return line + host + controller
}

func connectAddress(ip netip.Addr) string {
	if ip.IsUnspecified() {
		return `"$GATEWAY_ADDRESS"`
	}
	return ip.String()
}

// nvmeGuard returns the command that watches this gateway.
func (a *app) nvmeGuard(record string) *exec.Cmd {
	// Unlike the binary's path, /proc/self/exe still works after an upgrade.
	guard := exec.Command("/proc/self/exe", "nvme", "cleanup", "--guard", record, "--output", a.Format)
	guard.Args[0], guard.Stderr = os.Args[0], a.Err
	return guard
}

func (a *app) nvmeCleanup() *cobra.Command {
	var record string
	c := &cobra.Command{
		Use: "cleanup", Short: "remove the exports of gateways that have died on this machine", Args: cli.ExactArgs(0),
		Long: `Remove the subsystems, ports and block devices that dead gateways have left in this machine's
kernel. Running gateways and other NVMe targets are not touched.

This is rarely needed by hand. Each gateway has a guard process that cleans up after it, and a
gateway also cleans up when it starts.`,
		Example: "  strake nvme cleanup",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if record != "" {
				signal.Ignore(os.Interrupt, syscall.SIGTERM) // a service manager signals both processes; the guard must exit last
				return nvmet.Guard(record, cmd.InOrStdin(), a.Logger())
			}
			nqns, err := nvmet.Cleanup()
			if err != nil {
				return err
			}
			return a.Print(map[string]any{"removed": cli.OrEmpty(nqns)}, func(w io.Writer) {
				if len(nqns) == 0 {
					fmt.Fprintln(w, "nothing to clean up")
				}
				for _, nqn := range nqns {
					fmt.Fprintln(w, "removed", nqn)
				}
			})
		},
	}
	c.Flags().StringVar(&record, "guard", "", "act as the guard process of the gateway with this record")
	_ = c.Flags().MarkHidden("guard")
	return c
}
