package exportcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/url"
	"os"
	"strings"
	"sync"
	"syscall"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/node/export"
	"strake/node/export/nbd"
)

// exportsAtOnce is how many volumes `nbd serve` opens or closes in parallel.
const exportsAtOnce = 16

func (a *app) nbdCommand() *cobra.Command {
	return cli.Group("nbd", "export volumes over NBD", a.WithMetrics(a.nbdServeCommand()))
}

const nbdServeHelp = `Serves volumes to NBD clients such as QEMU, nbdcopy and nbd-client. Each export has its
volume's name, and a single export is also the default one. Snapshots and tags are read-only.
The server is the writer of every other volume for as long as it exports it. Every write that it
acknowledges is durable, unless you pass --write-back.

--exports names a file with more volumes. The server follows its changes within a second or two.
A dropped export takes no new clients, and is closed when its last one has gone. There is then no
default export.

An export that cannot be opened is logged and tried again, and the others are served. The server
exits only if it can open none at its start. If they have another writer, it first waits 10 s,
in which the leases of a server that has crashed expire.

With credentials, TCP clients must use TLS and a certificate of the cell, and each gets only
its own tenant's exports. On a Unix socket, its file permissions control access.`

func (a *app) nbdServeCommand() *cobra.Command {
	var listen, file string
	var insecure, writeBack bool
	options := export.Options{Reconnect: true}
	c := &cobra.Command{
		Use: "serve VOLUME[@SNAPSHOT]...", Short: "serve volumes to NBD clients until stopped", Long: nbdServeHelp,
		Example: `  strake nbd serve train weights@v3 --listen 127.0.0.1:10809
  strake nbd serve vm1 --listen unix:/run/vm1.sock
  strake nbd serve --exports /etc/strake/exports`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 && file == "" {
				return cli.Usagef("%s needs at least one volume, or --exports: %s", cmd.CommandPath(), cmd.UseLine())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			names, err := exportNames(args)
			if err != nil {
				return err
			}
			if !cmd.Flags().Changed("write-through") {
				options.WriteThrough = !writeBack
			} else if options.WriteThrough && writeBack {
				return cli.Usagef("--write-through and --write-back exclude each other")
			}
			policy, err := a.ServerPolicy(identity.Node, insecure)
			if err != nil {
				return err
			}
			l, err := listenNBD(cmd.Context(), policy, listen)
			if err != nil {
				return err
			}
			defer l.Close()
			serve := func(ctx context.Context, cell *client.Cell) error {
				return a.serveNBD(ctx, cell, policy, l, names, file, options)
			}
			if len(names) == 0 {
				return a.WithCell(cmd.Context(), serve)
			}
			return a.WithVolume(cmd.Context(), "serve", names[0], serve)
		},
	}
	f := c.Flags()
	f.StringVar(&listen, "listen", "127.0.0.1:10809", "HOST:PORT, or unix:PATH")
	f.StringVar(&file, "exports", "", "file with a volume on each line, which may change while the server runs")
	f.BoolVar(&insecure, network.InsecureFlag, false, "serve clients without TLS, also beyond loopback")
	f.BoolVar(&options.WriteThrough, "write-through", false, "acknowledge a write only when it is durable, as without --write-back")
	f.BoolVar(&writeBack, "write-back", false, "acknowledge writes before they are durable; unsafe for clients that reconnect by themselves")
	diskFlags(c, &options)
	return c
}

// diskFlags adds the flags shared by the commands that present a volume as a disk.
func diskFlags(c *cobra.Command, o *export.Options) {
	f := c.Flags()
	f.BoolVar(&o.ReadOnly, "read-only", false, "refuse writes, and leave the volume to another writer")
	f.BoolVar(&o.Force, "force", false, "take the volume from its current writer, whose I/O then fails")
	f.StringVar(&o.Class, "class", "", "QoS class of the I/O (default: the volume's)")
	cli.JobFlag(c)
	f.DurationVar(&o.IOTimeout, "io-timeout", 0, "fail a request that has waited this long for servers (default: wait)")
}

func listenNBD(ctx context.Context, policy network.Policy, address string) (net.Listener, error) {
	path, isSocket := strings.CutPrefix(address, "unix:")
	if !isSocket {
		if _, _, err := net.SplitHostPort(address); err != nil {
			return nil, cli.Usagef("--listen %q is neither HOST:PORT nor unix:PATH", address)
		}
		return policy.ListenFor(ctx, address, network.Port{Protocol: network.ServerFirst})
	}
	if strings.HasPrefix(path, "///") { // unix:///run/x
		path = path[2:]
	}
	if limit := len(syscall.RawSockaddrUnix{}.Path) - 1; path == "" || len(path) > limit {
		return nil, cli.Usagef("the socket's path has %d bytes; it must have 1 to %d", len(path), limit)
	}
	l, err := net.Listen("unix", path)
	if errors.Is(err, syscall.EADDRINUSE) && staleSocket(path) && os.Remove(path) == nil {
		l, err = net.Listen("unix", path)
	}
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, errs.New(errs.Busy, "listen on "+address, "another server listens there, or the path is not a socket").WithHint("choose another path")
	case errors.Is(err, fs.ErrPermission):
		return nil, errs.As(err, errs.PermissionDenied, "listen on %s", address)
	}
	return l, errs.As(err, errs.InvalidArgument, "listen on %s", address)
}

// staleSocket reports whether path is a socket that a dead server left behind.
func staleSocket(path string) bool {
	if info, err := os.Lstat(path); err != nil || info.Mode().Type() != fs.ModeSocket {
		return false
	}
	c, err := net.Dial("unix", path)
	if err == nil {
		c.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

func (a *app) serveNBD(ctx context.Context, cell *client.Cell, policy network.Policy, l net.Listener, fixed []string, file string, o export.Options) (err error) {
	o.Logger = a.Logger()
	source := &exportList{app: a, cell: cell, fixed: fixed, file: file, log: o.Logger}
	names, err := source.read()
	if err == nil && len(names) == 0 && len(source.invalid) > 0 {
		err = source.invalid[0]
	}
	if err != nil {
		return err
	}
	e := newExports(ctx, cell, o)
	defer func() { err = errors.Join(err, e.close(ctx)) }()
	if err := e.start(names); err != nil {
		return withTakeoverHint(err)
	}
	if err := a.printExports(l.Addr(), policy.RequiresTLS(), e.disks(names)); err != nil {
		return err
	}
	server := nbd.NewServer(e.disks(names), o.Logger)
	if l.Addr().Network() != "unix" {
		server.Guard = nbdGuard{policy, cell.Tenant(), cell, o.Logger}
	}
	if file != "" || len(e.disks(names)) < len(names) {
		server.SetDisks(e.disks(names)) // the only export that is open must not become the default one
		following, stop := context.WithCancel(ctx)
		var follower sync.WaitGroup
		follower.Go(func() { e.follow(following, server, names, source.read) })
		defer follower.Wait()
		defer stop()
	}
	server.Serve(ctx, l)
	return nil
}

// withTakeoverHint adds a hint about --read-only and --force if another writer holds the volume's lease.
func withTakeoverHint(err error) error {
	if errs.KindOf(err) != errs.LeaseHeld {
		return err
	}
	return &errs.Error{Kind: errs.LeaseHeld, Cause: err,
		Hint: "stop that writer (a dead one's lease expires in a few seconds), or pass --read-only, or --force to take the volume from it"}
}

// nbdExport is one export in the output of `nbd serve`.
type nbdExport struct {
	Name     string `json:"name"`
	URI      string `json:"uri"`
	Size     int64  `json:"size_bytes"`
	ReadOnly bool   `json:"read_only"`
}

func (a *app) printExports(at net.Addr, secure bool, disks []export.Disk) error {
	listen, scheme := at.String(), "nbd"
	if secure {
		scheme = "nbds"
	}
	if at.Network() == "unix" {
		listen = "unix:" + listen
	}
	var exports []nbdExport
	var rows [][]string
	for _, d := range disks {
		uri := fmt.Sprintf("%s://%s/%s", scheme, at, d.Name())
		if at.Network() == "unix" {
			uri = fmt.Sprintf("nbd+unix:///%s?socket=%s", d.Name(), (&url.URL{Path: at.String()}).EscapedPath())
		}
		exports = append(exports, nbdExport{d.Name(), uri, d.Size(), d.ReadOnly()})
		rows = append(rows, []string{d.Name(), layout.SizeText(uint64(d.Size())), accessText(d.ReadOnly()), uri})
	}
	return a.Print(map[string]any{"listen": listen, "exports": cli.OrEmpty(exports)}, func(w io.Writer) {
		cli.Table(w, []string{"EXPORT", "SIZE", "MODE", "URI"}, rows)
	})
}

func accessText(readOnly bool) string {
	if readOnly {
		return "ro"
	}
	return "rw"
}
