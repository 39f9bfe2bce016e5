package tenantcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
)

type app struct{ *cli.App }

// Commands returns the package's top-level commands.
func Commands(shared *cli.App) []*cobra.Command {
	a := &app{shared}
	return []*cobra.Command{
		cli.Group("tenant", "manage tenants: quotas, rate limits, classes and usage", a.create(), a.list(), a.show(), a.set(), a.remove()),
		a.audit(),
	}
}

// settings are the flags of create and set.
type settings struct {
	quotaBytes, quotaStored, limit cli.Size
	quotaVolumes                   uint64
	limitOps                       int64
	quotaBandwidth                 cli.Percent
	classes, geometries            []string
}

const settingsHelp = `

The byte quota bounds the sum of the sizes of the tenant's volumes. The stored quota bounds what
they take on the devices: parity, snapshots, removed volumes and checkpoints, but not garbage. Without
it, new volumes, snapshots and imports are refused from 4 times the byte quota. Rate limits apply to
all its classes together and are measured at the devices, so writes include parity. 0 means no limit.`

func (s *settings) add(f *pflag.FlagSet) {
	f.Var(&s.quotaBytes, "quota-bytes", "maximum sum of the sizes of its volumes")
	f.Var(&s.quotaStored, "quota-stored", "maximum stored bytes, including parity, snapshots and removed volumes")
	f.Uint64Var(&s.quotaVolumes, "quota-volumes", 0, "maximum number of volumes")
	f.Var(&s.quotaBandwidth, "quota-bandwidth", "part of the cell's capacity that its jobs may reserve (default, or 0: half of what others have not)")
	f.Var(&s.limit, "limit", "maximum bytes per second")
	f.Int64Var(&s.limitOps, "limit-iops", 0, "maximum operations per second")
	f.StringSliceVar(&s.classes, "classes", nil, `classes that it may use, its default first; "" allows all`)
	f.StringSliceVar(&s.geometries, "geometries", nil, `geometries that it may give its volumes, such as 4+2,8+2, its default first; "" allows all`)
}

// change returns the settings whose flags were given.
func (s *settings) change(f *pflag.FlagSet) client.TenantChange {
	classes := strings.Fields(strings.Join(s.classes, " "))
	return client.TenantChange{
		QuotaBytes: given(f, "quota-bytes", uint64(s.quotaBytes)), QuotaVolumes: given(f, "quota-volumes", s.quotaVolumes),
		QuotaStored: given(f, "quota-stored", uint64(s.quotaStored)), QuotaBandwidth: given(f, "quota-bandwidth", uint32(s.quotaBandwidth)),
		LimitBytes: given(f, "limit", int64(s.limit)), LimitOps: given(f, "limit-iops", s.limitOps), Classes: given(f, "classes", classes),
		Geometries: given(f, "geometries", slices.DeleteFunc(s.geometries, func(g string) bool { return strings.TrimSpace(g) == "" })),
	}
}

func given[T any](f *pflag.FlagSet, name string, value T) *T {
	if !f.Changed(name) {
		return nil
	}
	return &value
}

// withTenant checks a tenant's name, and prints the tenant that f returns.
func (a *app) withTenant(ctx context.Context, name string, f func(context.Context, *client.Cell) (client.TenantInfo, error)) error {
	if err := layout.CheckName("tenant", name); err != nil {
		return cli.Usagef("%v", err)
	}
	return a.WithCell(ctx, func(ctx context.Context, cell *client.Cell) error {
		t, err := f(ctx, cell)
		if err != nil {
			return cli.InvalidAsUsage(err)
		}
		return a.Print(t, func(w io.Writer) {
			cli.Pairs(w, [][2]string{{"tenant", t.Name}, {"volumes", volumesText(t)}, {"size", sizeText(t)},
				{"stored", layout.SizeText(t.StoredBytes) + ", including parity, snapshots and " + layout.CountText(t.RemovedVolumes, "removed volume", "removed volumes")},
				{"charged", chargedText(t) + ", which leaves out garbage"},
				{"  live volumes", layout.SizeText(t.Charged.Live)}, {"  snapshots", layout.SizeText(t.Charged.Snapshots)},
				{"  removed volumes", layout.SizeText(t.Charged.Removed)}, {"  checkpoints", layout.SizeText(t.Charged.Checkpoints)},
				{"throughput", fmt.Sprintf("%s/s and %d IOPS now, with parity", layout.SizeText(uint64(t.Served.Bytes)), t.Served.Ops)},
				{"rate limit", limitText(t)}, {"classes", classesText(t)}, {"geometries", cmp.Or(strings.Join(t.Geometries, ","), "all")}, {"may reserve", bandwidthText(t)}})
			if t.StoredLimit > 0 && t.Charged.Total >= t.StoredLimit {
				cli.PrintWarnings(w, []string{"it is charged its limit or more: nothing is deleted, but new volumes, snapshots and imports are refused, and past a stored quota also writes"})
			}
		})
	})
}

func (a *app) create() *cobra.Command {
	var s settings
	c := &cobra.Command{
		Use: "create TENANT", Short: "create a tenant", Args: cli.ExactArgs(1),
		Long:    "Create a tenant, or adopt one that so far exists only in the names of volumes." + settingsHelp,
		Example: "  strake tenant create vision --quota-bytes 100TiB --quota-stored 200TiB --quota-volumes 5000 --limit 20GiB",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withTenant(cmd.Context(), args[0], func(ctx context.Context, cell *client.Cell) (client.TenantInfo, error) {
				return cell.CreateTenant(ctx, args[0], s.change(cmd.Flags()))
			})
		},
	}
	s.add(c.Flags())
	return c
}

func (a *app) set() *cobra.Command {
	var s settings
	c := &cobra.Command{
		Use: "set TENANT", Short: "change a tenant's quotas, rate limits or classes", Args: cli.ExactArgs(1),
		Long:    "Change the settings that are given. A quota below the usage keeps all volumes, and refuses growth.\nA stored quota below the usage also refuses overwrites, until space is freed." + settingsHelp,
		Example: "  strake tenant set vision --quota-bytes 200TiB\n  strake tenant set vision --classes training,checkpoint --limit 0",
		RunE: func(cmd *cobra.Command, args []string) error {
			change := s.change(cmd.Flags())
			if change == (client.TenantChange{}) {
				return cli.Usagef("nothing to change: give --quota-bytes, --quota-stored, --quota-volumes, --quota-bandwidth, --limit, --limit-iops, --classes or --geometries")
			}
			return a.withTenant(cmd.Context(), args[0], func(ctx context.Context, cell *client.Cell) (client.TenantInfo, error) {
				return cell.SetTenant(ctx, args[0], change)
			})
		},
	}
	s.add(c.Flags())
	return c
}

func (a *app) show() *cobra.Command {
	return &cobra.Command{
		Use: "show TENANT", Short: "show a tenant's settings and usage", Args: cli.ExactArgs(1), Example: "  strake tenant show vision",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withTenant(cmd.Context(), args[0], func(ctx context.Context, cell *client.Cell) (client.TenantInfo, error) {
				return cell.LookUpTenant(ctx, args[0])
			})
		},
	}
}

func (a *app) list() *cobra.Command {
	return &cobra.Command{
		Use: "ls", Short: "list tenants with their usage", Args: cli.ExactArgs(0), Example: "  strake tenant ls\n  strake tenant ls -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				list, err := cell.Tenants(ctx)
				if err != nil {
					return err
				}
				return a.Print(map[string]any{"tenants": cli.OrEmpty(list)}, func(w io.Writer) {
					var rows [][]string
					for _, t := range list {
						rows = append(rows, []string{t.Name, volumesText(t), sizeText(t), layout.SizeText(t.StoredBytes), limitText(t), classesText(t),
							chargedText(t), layout.SizeText(t.Charged.Live), layout.SizeText(t.Charged.Snapshots), layout.SizeText(t.Charged.Removed), layout.SizeText(t.Charged.Checkpoints)})
					}
					cli.Table(w, []string{"TENANT", "VOLUMES", "SIZE", "STORED", "RATE LIMIT", "CLASSES", "CHARGED", "LIVE", "SNAPSHOTS", "REMOVED", "CHECKPOINTS"}, rows)
				})
			})
		},
	}
}

func (a *app) remove() *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "rm TENANT", Short: "remove a tenant that has no volumes", Args: cli.ExactArgs(1), Example: "  strake tenant rm vision --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				t, err := cell.LookUpTenant(ctx, args[0])
				if err != nil {
					return err
				}
				if !yes {
					return errs.New(errs.InvalidArgument, "remove tenant "+t.Name, "its quotas, limits, reservations and the tags shared with it would be lost, and its certificates would stop working for good").
						WithHint("add --yes to remove it")
				}
				if err := cell.RemoveTenant(ctx, t.Name); err != nil {
					return err
				}
				return a.Print(map[string]string{"removed": t.Name}, func(w io.Writer) { fmt.Fprintf(w, "removed tenant %s\n", t.Name) })
			})
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "confirm the operation")
	return c
}

func volumesText(t client.TenantInfo) string {
	return usageText(t.Volumes, t.QuotaVolumes, func(n uint64) string { return fmt.Sprint(n) })
}

func sizeText(t client.TenantInfo) string { return usageText(t.Bytes, t.QuotaBytes, layout.SizeText) }

func chargedText(t client.TenantInfo) string {
	return usageText(t.Charged.Total, t.StoredLimit, layout.SizeText)
}

func usageText(used, quota uint64, format func(uint64) string) string {
	if quota == 0 {
		return format(used)
	}
	return format(used) + " of " + format(quota)
}

func limitText(t client.TenantInfo) string {
	if rate := qos.Rate(t.Limit); !rate.IsZero() {
		return rate.String()
	}
	return "none"
}

func classesText(t client.TenantInfo) string { return cmp.Or(strings.Join(t.Classes, ","), "all") }

func bandwidthText(t client.TenantInfo) string {
	if t.QuotaBandwidth == 0 {
		return "half of the bandwidth that others have not"
	}
	return fmt.Sprintf("%d %% of the bandwidth", t.QuotaBandwidth)
}
