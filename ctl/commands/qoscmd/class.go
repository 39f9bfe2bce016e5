package qoscmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"strake/client"
	"strake/ctl/activity"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
)

func (a *app) classCommand() *cobra.Command {
	return cli.Group("class", "manage quality-of-service classes", a.classList(), a.classShow(), a.classSet(), a.classAdd(), a.classRemove())
}

func (a *app) classList() *cobra.Command {
	return &cobra.Command{
		Use: "ls", Short: "list the classes", Args: cli.ExactArgs(0), Example: "  strake class ls\n  strake class ls -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				list, err := cell.Classes(ctx)
				if err != nil {
					return err
				}
				jobs, _, err := cell.Reservations(ctx, "")
				if err != nil {
					return err
				}
				var shown []activity.BookedClass
				for _, c := range list {
					shown = append(shown, activity.Booked(c, jobs))
				}
				return a.Print(cli.OrEmpty(shown), func(w io.Writer) { classTable(w, shown) })
			})
		},
	}
}

func classTable(w io.Writer, list []activity.BookedClass) {
	var rows [][]string
	for _, c := range list {
		rows = append(rows, []string{c.Name, strconv.FormatInt(c.Weight, 10), RateText(c.Reservation), strconv.Itoa(c.Jobs), RateText(c.ByJobs),
			RateText(c.Limit), latencyText(c.Target), sloText(c.Class), dscpText(c.Class)})
	}
	cli.Table(w, []string{"CLASS", "WEIGHT", "RESERVATION", "JOBS", "RESERVED BY JOBS", "LIMIT", "DEVICE TARGET", "OBJECTIVE", "DSCP"}, rows)
}

// RateText formats a rate in human-readable form.
func RateText(r client.Rate) string {
	switch {
	case r.Bytes == 0 && r.Ops == 0:
		return "-"
	case r.Bytes == 0 || r.Ops == 0:
		return qos.Rate(r).String()
	}
	return qos.BytesText(r.Bytes) + ", " + qos.OpsText(r.Ops)
}

func latencyText(d time.Duration) string {
	if d == 0 {
		return "-"
	}
	return d.String()
}

func dscpText(c client.Class) string {
	if c.DSCP == 0 {
		return "-"
	}
	return strconv.Itoa(int(c.DSCP))
}

func sloText(c client.Class) string {
	if c.SLO == 0 {
		return "-"
	}
	text := fmt.Sprintf("p99 %v", c.SLO)
	if c.SLOBytes > 0 {
		text += " up to " + layout.SizeText(uint64(c.SLOBytes))
	}
	if c.Enforce {
		text += ", enforced"
	}
	return text
}

func (a *app) classShow() *cobra.Command {
	return &cobra.Command{
		Use: "show CLASS", Short: "show one class", Args: cli.ExactArgs(1), Example: "  strake class show inference",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				c, err := cell.Class(ctx, args[0])
				if err != nil {
					return err
				}
				jobs, _, err := cell.Reservations(ctx, "")
				if err != nil {
					return err
				}
				b := activity.Booked(c, jobs)
				return a.Print(b, func(w io.Writer) { classText(w, c, [2]string{"reserved by jobs", RateText(b.ByJobs)}) })
			})
		},
	}
}

func classText(w io.Writer, c client.Class, more ...[2]string) {
	kind := "added"
	if c.Builtin {
		kind = "built in"
	}
	cli.Pairs(w, append([][2]string{{"class", fmt.Sprintf("%s (%d, %s)", c.Name, c.Number, kind)}, {"weight", strconv.FormatInt(c.Weight, 10)},
		{"reservation", RateText(c.Reservation)}, {"limit", RateText(c.Limit)}, {"device target", latencyText(c.Target)}, {"objective", sloText(c)},
		{"dscp", dscpText(c)}}, more...))
}

// classFlags are the settings that class set and class add take. Only those that are given change the class.
type classFlags struct {
	weight, reserveOps, limitOps int64
	reserve, limit, sloSize      cli.Size
	target, slo                  time.Duration
	dscp                         dscpValue
	enforce                      bool
}

func (o *classFlags) add(f *pflag.FlagSet) {
	f.Int64Var(&o.weight, "weight", o.weight, "share of unreserved capacity, relative to the other classes' weights, 1 to 10000")
	f.Var(&o.reserve, "reserve", "bytes per second reserved for the class across the cell, including parity; 0: none")
	f.Int64Var(&o.reserveOps, "reserve-iops", 0, "operations per second reserved for the class; 0: none")
	f.Var(&o.limit, "limit", "maximum bytes per second for each tenant in the class, including parity, unless its jobs already reserved "+
		"more; at least 256KiB; 0: unlimited")
	f.Int64Var(&o.limitOps, "limit-iops", 0, "maximum operations per second, summed over all devices; 0: unlimited")
	f.DurationVar(&o.target, "target", 0, "target device latency per request while the class is active; 0: none")
	f.DurationVar(&o.slo, "slo", 0, "latency objective (SLO) for 99% of requests; 0: none")
	f.Var(&o.sloSize, "slo-size", "largest request size that the objective applies to; 0: all sizes")
	f.BoolVar(&o.enforce, "enforce", false, "slow the classes of lower weight while the objective is missed; =false ends that")
	f.Var(&o.dscp, "dscp", "mark the class's packets with this code point: 0 to 63, or a name such as EF, AF21 or CS1; 0: unmarked")
}

// into applies the flags that were given to c, and reports whether there were any.
func (o *classFlags) into(f *pflag.FlagSet, c *client.Class) (given bool) {
	set := func(name string, change func()) {
		if f.Changed(name) {
			change()
			given = true
		}
	}
	set("weight", func() { c.Weight = o.weight })
	set("reserve", func() { c.Reservation.Bytes = int64(o.reserve) })
	set("reserve-iops", func() { c.Reservation.Ops = o.reserveOps })
	set("limit", func() { c.Limit.Bytes = int64(o.limit) })
	set("limit-iops", func() { c.Limit.Ops = o.limitOps })
	set("target", func() { c.Target = o.target })
	set("slo", func() {
		c.SLO = o.slo
		if c.SLO == 0 {
			c.SLOBytes, c.Enforce = 0, false
		}
	})
	set("enforce", func() { c.Enforce = o.enforce })
	set("slo-size", func() { c.SLOBytes = int64(o.sloSize) })
	set("dscp", func() { c.DSCP = uint32(o.dscp) })
	return given
}

// check refuses a weight of 0. The user would mean no share at all, but the cell would treat it as the default.
func (o *classFlags) check(f *pflag.FlagSet, op string) error {
	if f.Changed("weight") && o.weight == 0 {
		return errs.New(errs.InvalidArgument, op, "weight 0, want 1 to %d", qos.MaxWeight).WithHint("use --weight 1 for the smallest share, or --limit to throttle the class")
	}
	return nil
}

func (a *app) classSet() *cobra.Command {
	var o classFlags
	c := &cobra.Command{
		Use: "set CLASS", Short: "change a class; chunk servers apply it within a second", Args: cli.ExactArgs(1),
		Long:    "Change the given settings and keep the others. Chunk servers apply them within a second.",
		Example: "  strake class set inference --slo 2ms --slo-size 64KiB --enforce\n  strake class set checkpoint --limit 2GiB --weight 40\n  strake class set inference --dscp AF41",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.check(cmd.Flags(), "set class "+args[0]); err != nil {
				return err
			}
			a.WarnOfTinyRates(cmd.Flags())
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				c, err := cell.Class(ctx, args[0])
				if err != nil {
					return err
				}
				before := c
				if !o.into(cmd.Flags(), &c) {
					return cli.Usagef("nothing to change; %s --help lists the settings", cmd.CommandPath())
				}
				if c, err = cell.SetClass(ctx, c); err != nil {
					return err
				}
				if o.enforce {
					a.warnIfLowest(ctx, cell, c)
				}
				if before.Enforce && !c.Enforce && !cmd.Flags().Changed("enforce") {
					a.warnOfEndedEnforcement(before)
				}
				a.warnOfTinySLOSize(o.sloSize)
				return a.Print(c, func(w io.Writer) { classText(w, c) })
			})
		},
	}
	o.add(c.Flags())
	return c
}

// warnIfLowest warns if there is no class of lower weight that could be throttled to enforce the objective
// of c.
func (a *app) warnIfLowest(ctx context.Context, cell *client.Cell, c client.Class) {
	list, err := cell.Classes(ctx) // the change has succeeded, so an error only skips the warning
	if err == nil && !slices.ContainsFunc(list, func(other client.Class) bool { return other.Weight < c.Weight }) {
		a.Warnf("no class has a lower weight than %s, so --enforce slows nothing; raise its --weight", c.Name)
	}
}

// warnOfEndedEnforcement warns that removing an objective has also cleared settings that a later --slo does not bring back.
func (a *app) warnOfEndedEnforcement(before client.Class) {
	a.Warnf("--slo 0 also ends enforcement, so no class is slowed for %s any more; to undo that, run `strake class set %s --slo %v --slo-size %d --enforce`",
		before.Name, before.Name, before.SLO, before.SLOBytes)
}

// warnOfTinySLOSize warns of an --slo-size that seems to lack its unit.
func (a *app) warnOfTinySLOSize(size cli.Size) {
	if size > 0 && size < layout.BlockSize {
		a.Warnf("the objective covers only requests of up to %d bytes, which is less than one block; a usual size is --slo-size 64KiB", size)
	}
}

func (a *app) classAdd() *cobra.Command {
	o := classFlags{weight: qos.DefaultWeight}
	c := &cobra.Command{
		Use: "add NAME", Short: "add a class", Args: cli.ExactArgs(1), Example: "  strake class add nightly --weight 20 --limit 500MiB",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.check(cmd.Flags(), "add class "+args[0]); err != nil {
				return err
			}
			a.WarnOfTinyRates(cmd.Flags())
			c := client.Class{Name: args[0], Weight: o.weight}
			o.into(cmd.Flags(), &c)
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) (err error) {
				if c, err = cell.AddClass(ctx, c); err != nil {
					return err
				}
				if o.enforce {
					a.warnIfLowest(ctx, cell, c)
				}
				a.warnOfTinySLOSize(o.sloSize)
				return a.Print(c, func(w io.Writer) { classText(w, c) })
			})
		},
	}
	o.add(c.Flags())
	return c
}

func (a *app) classRemove() *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "rm NAME", Short: "remove an unused custom class", Args: cli.ExactArgs(1), Example: "  strake class rm nightly --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				class, err := cell.Class(ctx, args[0])
				if err != nil {
					return err
				}
				if !yes && !class.Builtin { // the cell refuses to remove a built-in class, and says why
					return errs.New(errs.InvalidArgument, "remove class "+args[0], "its settings would be lost, and programs that request it would be rejected").WithHint("add --yes")
				}
				if err := cell.RemoveClass(ctx, args[0]); err != nil {
					return err
				}
				return a.Print(map[string]string{"removed": args[0]}, func(w io.Writer) { fmt.Fprintf(w, "removed class %s\n", args[0]) })
			})
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "confirm the removal")
	return c
}
