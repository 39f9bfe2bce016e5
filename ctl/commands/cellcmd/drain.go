package cellcmd

import (
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/ctl/commands/cacmd"
	"strake/internal/errs"
	"strake/internal/layout"
)

// commandByID returns a command that acts on one server or device.
func (a *app) commandByID(verb, what, short, example string, do func(context.Context, *client.Cell, uint64) error) *cobra.Command {
	find, use := cli.ServerID, " ID|HOST"
	if what == "device" {
		find, use = cli.DeviceID, " ID|HOST:PATH"
	}
	return &cobra.Command{
		Use: verb + use, Short: short, Args: cli.ExactArgs(1), Example: example,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.CheckName(what, args[0]); err != nil {
				return err
			}
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				id, err := find(ctx, cell, args[0])
				if err != nil {
					return err
				}
				return do(ctx, cell, id)
			})
		},
	}
}

// drain returns the drain command for a server or a device.
func (a *app) drain(what string) *cobra.Command {
	var o client.DrainOptions
	c := a.commandByID("drain", what, "move all shards off a "+what+" and place no new ones on it",
		"  strake "+what+" drain 3\n  strake rebuild status", func(ctx context.Context, cell *client.Cell, id uint64) error {
			o.Device = id
			if what == "server" {
				o.Server = id
			}
			devices, narrowed, err := cell.Drain(ctx, o)
			if err != nil {
				return err
			}
			return a.Print(map[string]any{what: id, "devices": cli.OrEmpty(devices), "done": "draining", "narrowed": cli.OrEmpty(narrowed)}, func(w io.Writer) {
				printChange(w, what, id, devices, "draining")
				for _, change := range narrowed {
					fmt.Fprintf(w, "narrowing %s\n", change)
				}
				fmt.Fprintf(w, "\nfollow the progress:  strake rebuild status\nthe drain is done when the %s is listed as drained:  strake server ls\n", what)
			})
		})
	c.Flags().BoolVar(&o.Narrow, "narrow", false, "lower k of the volumes that would be too wide for the rest of the cell; they then take more space")
	c.Flags().BoolVar(&o.AtRisk, "yes", false, "drain even if data then no longer survives the loss of a zone, a rack or a host")
	return c
}

// undrain returns the undrain command for a server or a device.
func (a *app) undrain(what string) *cobra.Command {
	return a.commandByID("undrain", what, "cancel a drain", "  strake "+what+" undrain 3", func(ctx context.Context, cell *client.Cell, id uint64) (err error) {
		devices := []uint64{id}
		if what == "server" {
			devices, err = cell.ChangeServer(ctx, id, client.UndrainDevices)
		} else {
			err = cell.ChangeDevice(ctx, id, client.UndrainDevices)
		}
		if err != nil {
			return err
		}
		return a.Print(map[string]any{what: id, "devices": cli.OrEmpty(devices), "done": "undrained"}, func(w io.Writer) { printChange(w, what, id, devices, "undrained") })
	})
}

func printChange(w io.Writer, what string, id uint64, devices []uint64, done string) {
	if what == "server" {
		done = layout.CountText(len(devices), "device", "devices") + " " + done
	}
	fmt.Fprintf(w, "%s %d: %s\n", what, id, done)
}

func (a *app) serverRemove() *cobra.Command {
	var yes, keep bool
	c := a.commandByID("rm", "server", "remove a server that is down and holds no shards", "  strake server rm 3 --yes",
		func(ctx context.Context, cell *client.Cell, id uint64) error {
			s, err := findServer(ctx, cell, id)
			if err != nil {
				return err
			}
			if !yes {
				if err := cell.MayRemoveServer(ctx, id); err != nil {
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
	return cli.Group("device", "manage the devices of chunk servers", a.deviceList(), a.drain("device"), a.undrain("device"), a.deviceReplace())
}

func (a *app) deviceList() *cobra.Command {
	c := a.serverList()
	c.Short, c.Example = "list the devices with their servers; the same as server ls", "  strake device ls"
	return c
}

func (a *app) deviceReplace() *cobra.Command {
	var yes, atRisk bool
	c := a.commandByID("replace", "device", "remove a device permanently and rebuild its shards on other devices",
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
				if err := cell.MayChangeDevice(ctx, id, change); err != nil {
					return err
				}
				return errs.New(errs.InvalidArgument, op, "%s in %s of server %d would be removed permanently and rebuilt from the other shards", layout.SizeText(d.UsedBytes), d.Path, s.ID).
					WithHint("add --yes%s", drainHint(ctx, cell, &d))
			}
			if err := cell.ChangeDevice(ctx, id, change); err != nil {
				return err
			}
			return a.Print(map[string]any{"device": id, "server": s.ID, "used_bytes": d.UsedBytes}, func(w io.Writer) {
				fmt.Fprintf(w, "device %d of server %d is removed; unless you retire that server, start it with a new drive in its place; keep the old drive until the rebuild is done\n\nfollow the rebuild:  strake rebuild status\n", id, s.ID)
			})
		}
	}
	return errs.New(errs.NotFound, op, "it is not known").WithHint("`strake server ls` lists devices")
}

// drainHint returns a hint to drain the device instead, if it is readable and the cell would accept a drain.
func drainHint(ctx context.Context, cell *client.Cell, d *client.DeviceInfo) string {
	if d.State != "up" && d.State != "limping" || cell.MayChangeDevice(ctx, d.ID, client.DrainDevices) != nil {
		return ""
	}
	return fmt.Sprintf("; `strake device drain %d` moves its shards first, with no loss of redundancy", d.ID)
}
