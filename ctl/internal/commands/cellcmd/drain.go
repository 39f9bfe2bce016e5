package cellcmd

import (
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/internal/commands/cacmd"
	"strake/ctl/internal/commands/cli"
	"strake/internal/errs"
	"strake/internal/layout"
)

// numbered makes a verb on one server or device.
func (a *app) numbered(verb, what, short, example string, do func(context.Context, *client.Cell, uint64) error) *cobra.Command {
	return &cobra.Command{
		Use: verb + " ID", Short: short, Args: cli.ExactArgs(1), Example: example,
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := cli.ParseID(what, args[0])
			if err != nil {
				return err
			}
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error { return do(ctx, cell, id) })
		},
	}
}

func (a *app) serverDrain() *cobra.Command {
	return a.numbered("drain", "server", "move all shards off a server and place no new ones on it",
		"  strake server drain 3\n  strake rebuild status", func(ctx context.Context, cell *client.Cell, id uint64) error {
			return a.changeServer(ctx, cell, id, client.DrainDevices, "draining", "follow the progress:  strake rebuild status\nthe drain is done when the server is listed as drained:  strake server ls")
		})
}

func (a *app) serverUndrain() *cobra.Command {
	return a.numbered("undrain", "server", "cancel a drain", "  strake server undrain 3",
		func(ctx context.Context, cell *client.Cell, id uint64) error {
			return a.changeServer(ctx, cell, id, client.UndrainDevices, "undrained", "")
		})
}

func (a *app) changeServer(ctx context.Context, cell *client.Cell, id uint64, change client.DeviceChange, done, next string) error {
	devices, err := cell.ChangeServer(ctx, id, change)
	if err != nil {
		return err
	}
	return a.Print(map[string]any{"server": id, "devices": cli.OrEmpty(devices), "done": done}, func(w io.Writer) {
		fmt.Fprintf(w, "server %d: %s %s\n", id, layout.CountText(len(devices), "device", "devices"), done)
		if next != "" {
			fmt.Fprintf(w, "\n%s\n", next)
		}
	})
}

func (a *app) serverRemove() *cobra.Command {
	var yes, keep bool
	c := a.numbered("rm", "server", "remove a server that is down and holds no shards", "  strake server rm 3 --yes",
		func(ctx context.Context, cell *client.Cell, id uint64) error {
			s, err := findServer(ctx, cell, id)
			if err != nil {
				return err
			}
			if !yes {
				if err := cell.MayRemoveServer(ctx, id); objects(err) {
					return err
				}
				return errs.New(errs.InvalidArgument, "remove server "+strconv.FormatUint(id, 10), "%s with %s would be removed; it could only rejoin as a new server", s.Address, layout.CountText(len(s.Devices), "device", "devices")).
					WithHint("add --yes to remove it; in a cell with TLS that also revokes its key, unless you give --keep-certificate")
			}
			retired, err := cell.RetireServer(ctx, id, !keep)
			if err != nil {
				return err
			}
			return cacmd.PrintRetired(a.App, id, fmt.Sprintf("server %d removed", id), retired)
		})
	c.Flags().BoolVar(&yes, "yes", false, "confirm the operation")
	c.Flags().BoolVar(&keep, "keep-certificate", false, "do not revoke its key, so that the machine can rejoin without a token")
	return c
}

func findServer(ctx context.Context, cell *client.Cell, id uint64) (client.ServerInfo, error) {
	list, err := cell.Servers(ctx)
	if err != nil {
		return client.ServerInfo{}, err
	}
	for _, s := range list {
		if s.ID == id {
			return s, nil
		}
	}
	return client.ServerInfo{}, errs.New(errs.NotFound, "find server", "server %d is not known", id).WithHint("`strake server ls` lists them")
}

func (a *app) deviceCommand() *cobra.Command {
	return cli.Group("device", "manage the devices of chunk servers", a.deviceReplace())
}

func (a *app) deviceReplace() *cobra.Command {
	var yes, atRisk bool
	c := a.numbered("replace", "device", "remove a device permanently and rebuild its shards on other devices",
		"  strake device replace 7 --yes\n  strake rebuild status", func(ctx context.Context, cell *client.Cell, id uint64) error {
			change := client.RemoveDevices
			if atRisk {
				change = client.RemoveAtRisk
			}
			return a.replaceDevice(ctx, cell, id, yes, change)
		})
	c.Flags().BoolVar(&yes, "yes", false, "confirm the operation")
	c.Flags().BoolVar(&atRisk, "at-risk", false, "proceed even if some data has no redundancy until the rebuild is done")
	return c
}

func (a *app) replaceDevice(ctx context.Context, cell *client.Cell, id uint64, yes bool, change client.DeviceChange) error {
	list, err := cell.Servers(ctx)
	if err != nil {
		return err
	}
	op := "replace device " + strconv.FormatUint(id, 10)
	for _, s := range list {
		for _, d := range s.Devices {
			if d.ID != id {
				continue
			}
			if !yes {
				if err := cell.MayChangeDevice(ctx, id, change); objects(err) {
					return err
				}
				return errs.New(errs.InvalidArgument, op, "%s in %s of server %d would be removed permanently and rebuilt from the other shards", layout.SizeText(d.UsedBytes), d.Path, s.ID).
					WithHint("add --yes%s", orDrain(ctx, cell, &s, &d))
			}
			if err := cell.ChangeDevice(ctx, id, change); err != nil {
				return err
			}
			return a.Print(map[string]any{"device": id, "server": s.ID, "used_bytes": d.UsedBytes}, func(w io.Writer) {
				fmt.Fprintf(w, "device %d of server %d is removed; start the server with a new drive in its place, and keep the old one until the rebuild is done\n\nfollow the rebuild:  strake rebuild status\n", id, s.ID)
			})
		}
	}
	return errs.New(errs.NotFound, op, "it is not known").WithHint("`strake server ls` lists devices")
}

// orDrain advises a drain where the device can be read and the cell would take one.
func orDrain(ctx context.Context, cell *client.Cell, s *client.ServerInfo, d *client.DeviceInfo) string {
	if d.State != "up" && d.State != "limping" || cell.MayChangeServer(ctx, s.ID, client.DrainDevices) != nil {
		return ""
	}
	return fmt.Sprintf("; `strake server drain %d` moves its shards first, with no loss of redundancy", s.ID)
}

// objects tells a refusal from the answer of a leader that is too old to be asked beforehand.
func objects(err error) bool { return err != nil && errs.KindOf(err) != errs.Version }
