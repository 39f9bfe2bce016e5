package cli

import (
	"context"
	"fmt"
	"os"
	"strings"

	"strake/client"
	"strake/internal/discovery"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/rpc"
)

// ChooseCell selects the fleet's only cell if --cell names etcd but no cell. It fails unless there is exactly one.
func (a *App) ChooseCell(ctx context.Context) error {
	etcd, fleet, err := a.fleet()
	if err != nil || !fleet {
		return err
	}
	list, err := discovery.Cells(ctx, etcd)
	if err != nil {
		return err
	}
	if len(list) != 1 {
		var names []string
		for _, c := range list {
			names = append(names, c.Name)
		}
		return errs.New(errs.InvalidArgument, "find the cell", "%s names no cell, and etcd has %d: %s", etcd, len(list), strings.Join(names, ", ")).
			WithHint("name one: --cell etcd://HOST:PORT/CELL")
	}
	a.Config.Cell = etcd.Of(list[0].Name).String()
	return nil
}

// FindCell selects the cell of the fleet that has the volume, if --cell names etcd but no cell.
func (a *App) FindCell(ctx context.Context, volume string) error {
	_, fleet, err := a.fleet()
	if err != nil || !fleet {
		return err
	}
	found, err := client.FindVolume(ctx, a.ClientConfig(), volume)
	if err == nil {
		a.Config.Cell = found
	}
	return err
}

// fleet reports whether --cell names etcd and no cell in it.
func (a *App) fleet() (etcd discovery.Address, fleet bool, err error) {
	if !discovery.IsURL(a.Config.Cell) {
		return etcd, false, nil
	}
	etcd, err = discovery.Parse(a.Config.Cell)
	return etcd, etcd.Cell == "", err
}

// ClientConfig returns the configuration of a client of the chosen cell.
func (a *App) ClientConfig() client.Config {
	own := a.own
	if files := a.FromAgent(); files != nil {
		own = &client.Credentials{Files: files}
	}
	cfg := client.Config{Addresses: a.Config.Cell, Network: a.Program.Network, Tenant: a.Config.Tenant, Job: a.Config.Job, Class: a.Config.ProcessClass(),
		Credentials: own, CredentialsDir: a.Config.Credentials, TrustedFabric: a.Config.TrustedFabric,
		RDMA: string(a.Config.RDMA.Mode), RDMADevice: a.Config.all["rdma-device"], RDMAMemory: a.Config.RDMA.Memory,
		RDMAFallback: func(err error) { a.Warnf("%v\n  %s", err, errs.HintOf(err)) }}
	if a.command != "" {
		host, _ := os.Hostname()
		cfg.Owner = fmt.Sprintf("%s on %s, pid %d", a.command, host, os.Getpid())
	}
	if !a.JSON() { // Programs expect nothing but the error on standard error, as one JSON value.
		cfg.Internal.MismatchLog = a.Logger()
	}
	return cfg
}

// WithCell dials the cell, runs f, and closes the connection.
func (a *App) WithCell(ctx context.Context, f func(context.Context, *client.Cell) error) error {
	if err := a.ChooseCell(ctx); err != nil {
		return err
	}
	return a.WithTrace(func(trace *client.Trace) error { return a.withTracedCell(ctx, trace, f) })
}

func (a *App) withTracedCell(ctx context.Context, trace *client.Trace, f func(context.Context, *client.Cell) error) error {
	cfg := a.ClientConfig()
	cfg.Waiting, cfg.Trace, cfg.Meter = a.Waiting, trace, a.meter
	cfg.WaitForServers = a.WaitForServers
	cell, err := client.Dial(ctx, cfg)
	if err != nil {
		return err
	}
	ctx, notices := rpc.CollectNotices(ctx)
	a.notices.Store(notices)
	err = f(ctx, cell)
	for _, text := range notices.Texts() {
		a.Warnf("%s", text)
	}
	if closeErr := a.Release(ctx, cell.Close); err == nil {
		err = closeErr
	}
	return err
}

// WithVolume is WithCell for a command on one volume. It rejects an invalid name before dialing. In a fleet, it looks
// up the cell that has the volume. To create or undelete a volume, the user must specify the cell.
func (a *App) WithVolume(ctx context.Context, op, name string, f func(context.Context, *client.Cell) error) error {
	if _, err := layout.ParseVolumeName(name); err != nil {
		return errs.As(err, errs.InvalidArgument, "%s", op).(*errs.Error).
			WithHint("a name is [tenant/]volume, each part 1 to %d characters of a-z 0-9 . _ -", layout.MaxName)
	}
	if !strings.HasPrefix(op, "create") && !strings.HasPrefix(op, "undelete") {
		if err := a.FindCell(ctx, name); err != nil {
			return err
		}
	}
	return a.WithCell(ctx, f)
}
