package qoscmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/state"
)

func (a *app) reserveCommand() *cobra.Command {
	return cli.Group("reserve", "reserve bandwidth in a class for jobs", a.reserveCreate(), a.reserveList(), a.reserveShow(), a.reserveRenew(), a.reserveRemove())
}

func (a *app) reserveCreate() *cobra.Command {
	r := client.Reservation{}
	var bandwidth, checkpoints cli.Size
	var tier cli.Tier
	var dry bool
	c := &cobra.Command{
		Use: "create JOB --bandwidth BYTES", Short: "reserve bandwidth for a job, if the cell has the capacity", Args: cli.ExactArgs(1),
		Long: `Reserve bandwidth or IOPS across the cell until the TTL expires. The reservation covers the
I/O in its tenant and class that names the job, by STRAKE_JOB or --job. The tenant's other I/O in
the class gets what the job leaves unused. It is admitted only if it fits in the devices' measured
capacity and in their servers' network links, minus one server and existing reservations. Rates are
measured at the devices, so writes include parity. Repeating the same request for the same job succeeds.`,
		Example: "  strake reserve create job-4711 --class training --bandwidth 8GiB --ttl 2h\n  strake reserve create job-4711 --class inference --iops 20000 --ttl 24h --dry-run",
		RunE: func(cmd *cobra.Command, args []string) error {
			r.Job, r.Rate.Bytes, r.CheckpointBytes, r.Tier = args[0], int64(bandwidth), int64(checkpoints), tier.String()
			if r.Rate == (client.Rate{}) { // a stored reservation needs a rate in its own class
				r.Class, r.Rate.Bytes, r.CheckpointBytes = layout.ClassCheckpoint.String(), r.CheckpointBytes, 0
			}
			if err := cmp.Or(checkRate(qos.Rate(r.Rate)), checkTTL(r.TTL)); err != nil {
				return err
			}
			a.WarnOfTinyRates(cmd.Flags())
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				if !cmd.Flags().Changed("tenant") {
					r.Tenant = cmp.Or(cell.Tenant(), tenantIn(ctx, cell, r.Job), r.Tenant)
				} else {
					a.warnOfUnknownTenant(ctx, cell, r.Tenant)
				}
				r.Job = unusedJob(ctx, cell, r)
				got, err := cell.Reserve(ctx, r, dry)
				if err != nil {
					return err
				}
				if err := a.Print(got, func(w io.Writer) { admissionText(w, got, dry) }); err != nil || got.Fits {
					return err
				}
				return errs.New(errs.NoSpace, "reserve for job "+r.Job, "not enough capacity: %s is short", RateText(got.Short)).WithHint("%s", expectedText(got))
			})
		},
	}
	f := c.Flags()
	f.StringVar(&r.Tenant, "tenant", layout.DefaultTenant, "tenant whose volumes it covers, your own if your certificate names one; other tenants' I/O in the class does not count against it")
	f.StringVar(&r.Class, "class", "training", "class of the job's reads and writes")
	f.Var(&tier, "tier", "tier of the job's volumes, whose devices must have the capacity: hot or warm")
	f.Var(&bandwidth, "bandwidth", "bytes per second")
	f.Var(&checkpoints, "checkpoint-bandwidth", "additional bytes per second for the job's checkpoints, including parity")
	f.Int64Var(&r.Rate.Ops, "iops", 0, "operations per second")
	f.DurationVar(&r.TTL, "ttl", time.Hour, "time until the reservation expires unless it is renewed")
	f.BoolVar(&dry, "dry-run", false, "report whether it would fit, without reserving")
	return c
}

// warnOfUnknownTenant only warns, because a reservation may precede its tenant.
func (a *app) warnOfUnknownTenant(ctx context.Context, cell *client.Cell, name string) {
	if name == "" || a.ConfinedTo() != "" { // a confined caller sees no other tenant
		return
	}
	tenants, err := cell.Tenants(ctx) // Reserve reports an outage
	if err == nil && !slices.ContainsFunc(tenants, func(t client.TenantInfo) bool { return t.Name == name }) {
		a.Warnf("there is no tenant %s yet; `strake tenant ls` lists the tenants", name)
	}
}

// tenantIn returns the tenant of a name TENANT/JOB, or "" if there is no such tenant.
func tenantIn(ctx context.Context, cell *client.Cell, job string) string {
	if name, _, ok := strings.Cut(job, "/"); ok {
		tenants, _ := cell.Tenants(ctx) // Reserve reports an outage
		if slices.ContainsFunc(tenants, func(t client.TenantInfo) bool { return t.Name == name }) {
			return name
		}
	}
	return ""
}

// unusedJob returns the name under which to store a reservation. That is normally JOB. It is TENANT/JOB if
// another tenant has a reservation named JOB, or if an earlier request already stored this one as
// TENANT/JOB. Clients use the same job name whichever form is stored.
func unusedJob(ctx context.Context, cell *client.Cell, want client.Reservation) string {
	full, name := qos.JobName(want.Tenant, want.Job), want.Job
	list, _, _ := cell.Reservations(ctx, "") // Reserve reports an outage
	for _, r := range list {
		if r.Job == want.Job && r.Tenant == cmp.Or(want.Tenant, layout.DefaultTenant) {
			return want.Job
		} else if r.Job == want.Job || r.Job == full {
			name = full
		}
	}
	return name
}

// checkRate returns a usage error for a rate that no cell would reserve.
func checkRate(r qos.Rate) error {
	if r.IsZero() || r.Ops < 0 || r.Bytes > qos.MaxBytes || r.Ops > qos.MaxOps {
		return cli.Usagef("--bandwidth, --iops or --checkpoint-bandwidth is required: more than 0, at most %v", qos.Rate{Bytes: qos.MaxBytes, Ops: qos.MaxOps})
	}
	return nil
}

// checkTTL returns a usage error for a TTL that no reservation may have.
func checkTTL(ttl time.Duration) error {
	if ttl < state.MinTTL || ttl > state.MaxTTL {
		return cli.Usagef("--ttl %v: must be from %v to %v", ttl, state.MinTTL, state.MaxTTL)
	}
	return nil
}

func admissionText(w io.Writer, a client.Admission, dry bool) {
	verdict := "kept"
	switch {
	case dry && a.Fits:
		verdict = "would fit"
	case !a.Fits:
		verdict = "would not fit"
	}
	free := qos.Free(qos.Rate(a.Capacity), qos.Rate(a.Reserved))
	cli.Pairs(w, [][2]string{{"job", a.Reservation.Job}, {"reservation", reservedText(a.Reservation) + " " + verdict},
		{"capacity minus one server", RateText(a.Capacity)}, {"reserved", RateText(a.Reserved)}, {"free capacity", RateText(client.Rate(free))}})
	if dry {
		fmt.Fprintln(w)
		capacityLines(w, a.Devices, a.Unmeasured)
	} else {
		unknownLinksLine(w, a.UnknownLinks)
	}
}

// capacityLines prints each device's capacity and how it was measured.
func capacityLines(w io.Writer, devices []client.DeviceCapacity, unmeasured int) {
	first := map[string]uint64{} // by disk
	unknownLinks := 0
	for _, d := range devices {
		text := CapacityText(&d)
		first[d.Disk] = cmp.Or(first[d.Disk], d.Device)
		if d.Disk != "" && first[d.Disk] != d.Device {
			text += fmt.Sprintf("; on the disk of device %d, which counts once", first[d.Disk])
		}
		if d.LinkSpeed > 0 {
			text += "; behind a link of " + layout.BitRateText(d.LinkSpeed)
		} else {
			unknownLinks++
		}
		fmt.Fprintf(w, "  device %d: %s\n", d.Device, text)
	}
	unknownLinksLine(w, unknownLinks)
	if slices.ContainsFunc(devices, func(d client.DeviceCapacity) bool { return d.How != "calibrated" }) {
		fmt.Fprintln(w, "  a device that is not calibrated is judged by its work so far, which may be far too low: run `strake server calibrate`")
	}
	if unmeasured > 0 {
		fmt.Fprintf(w, "  %s as zero capacity: run `strake server calibrate`\n", layout.CountText(unmeasured, "unmeasured device counts", "unmeasured devices count"))
	}
}

// unknownLinksLine prints a note if the network may not be able to carry the full capacity.
func unknownLinksLine(w io.Writer, devices int) {
	if devices > 0 {
		fmt.Fprintf(w, "  the network may carry less, because its speed is unknown for %s: set `link-speed` on their chunk servers\n",
			layout.CountText(devices, "device", "devices"))
	}
}

func expectedText(a client.Admission) string {
	if a.Expected == 0 {
		return "waiting for reservations to expire will not free enough: run `strake server calibrate` if the devices are " +
			"faster than measured, request less, or add servers"
	}
	return fmt.Sprintf("enough capacity is freed in %v unless reservations are renewed", a.Expected.Round(time.Second))
}

func (a *app) reserveList() *cobra.Command {
	return &cobra.Command{
		Use: "ls", Short: "list reservations and the remaining capacity", Args: cli.ExactArgs(0), Example: "  strake reserve ls\n  strake reserve ls -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				list, capacity, err := cell.Reservations(ctx, "")
				if err != nil {
					return err
				}
				return a.Print(map[string]any{"reservations": cli.OrEmpty(list), "capacity": capacity}, func(w io.Writer) { reservationTable(w, list, capacity) })
			})
		},
	}
}

func reservationTable(w io.Writer, list []client.Reservation, c client.Capacity) {
	var rows [][]string
	for _, r := range list {
		rows = append(rows, []string{r.Job, r.Tenant, r.Class, reservedText(r), r.Left.Round(time.Second).String(), RateText(r.Served), deliveredText(r, "-"), stallText(r)})
	}
	cli.Table(w, []string{"JOB", "TENANT", "CLASS", "RESERVED", "LEFT", "CURRENT RATE", "DELIVERED", "STALL"}, rows)
	fmt.Fprintf(w, "\ncapacity minus one server: %s\n", RateText(c.Total))
	if c.Warm != (client.Rate{}) {
		fmt.Fprintf(w, "of the warm tier: %s\n", RateText(c.Warm))
	}
	capacityLines(w, c.Devices, c.Unmeasured)
}

func (a *app) reserveShow() *cobra.Command {
	return &cobra.Command{
		Use: "show JOB", Short: "show what a job has reserved, what it gets, and its stall time", Args: cli.ExactArgs(1), Example: "  strake reserve show job-4711",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				r, err := findReservation(ctx, cell, args[0])
				if err != nil {
					return err
				}
				return a.Print(r, func(w io.Writer) { reservationText(w, r) })
			})
		},
	}
}

// findReservation looks up a job by either of its names, JOB and TENANT/JOB. The cell stores the
// one that the creator used, and adds the tenant only for a client that is confined to one.
func findReservation(ctx context.Context, cell *client.Cell, job string) (client.Reservation, error) {
	if job == "" {
		return client.Reservation{}, errs.New(errs.InvalidArgument, "", "the job's name is empty").WithHint("`strake reserve ls` lists the jobs")
	}
	list, _, missing := cell.Reservations(ctx, job)
	if len(list) > 0 {
		return list[0], nil
	}
	if missing == nil { // the job belongs to another tenant
		missing = errs.New(errs.NotFound, "", "job %s has no reservation", job).WithHint("`strake reserve ls` lists the jobs")
	}
	if errs.KindOf(missing) != errs.NotFound {
		return client.Reservation{}, missing
	}
	list, _, err := cell.Reservations(ctx, "")
	for _, r := range list {
		switch full := qos.JobName(r.Tenant, r.Job); full {
		case job, qos.JobName(cell.Tenant(), job):
			return r, nil
		case qos.JobName(r.Tenant, job):
			missing = errs.New(errs.NotFound, "", "job %s has no reservation, but tenant %s has a job of that name", job, r.Tenant).WithHint("name it %s", full)
		}
	}
	return client.Reservation{}, cmp.Or(err, missing)
}

func reservationText(w io.Writer, r client.Reservation) {
	cli.Pairs(w, [][2]string{{"job", r.Job}, {"tenant", r.Tenant}, {"class", r.Class}, {"reserved", reservedText(r)},
		{"delivered", deliveredText(r, "no I/O names this job; set STRAKE_JOB or --job")}, {"stall time", stallText(r)},
		{"left", fmt.Sprintf("%v of %v", r.Left.Round(time.Second), r.TTL)},
		{"tenant's current rate in the class", RateText(r.Served)}})
}

// deliveredText returns a job's current rate, or unbound if no I/O names the job.
func deliveredText(r client.Reservation, unbound string) string {
	switch {
	case !r.Bound:
		return unbound
	case r.CheckpointDelivered.Bytes > 0:
		return withCheckpoints(qos.BytesText(r.Delivered.Bytes), r.CheckpointDelivered.Bytes)
	case r.Delivered == client.Rate{}:
		return "idle"
	}
	return RateText(r.Delivered)
}

func reservedText(r client.Reservation) string {
	return withCheckpoints(RateText(r.Rate), r.CheckpointBytes)
}

func withCheckpoints(rate string, bytes int64) string {
	if bytes == 0 {
		return rate
	}
	return rate + " + " + qos.BytesText(bytes) + " for checkpoints"
}

func stallText(r client.Reservation) string { return r.Stall.Round(time.Millisecond).String() }

func (a *app) reserveRenew() *cobra.Command {
	var ttl time.Duration
	c := &cobra.Command{
		Use: "renew JOB", Short: "extend a reservation's TTL", Args: cli.ExactArgs(1), Example: "  strake reserve renew job-4711\n  strake reserve renew job-4711 --ttl 8h",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkTTL(ttl); err != nil && ttl != 0 {
				return err
			}
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				r, err := findReservation(ctx, cell, args[0])
				if err == nil {
					r, err = cell.RenewReservation(ctx, r.Job, ttl)
				}
				if err != nil {
					return err
				}
				return a.Print(r, func(w io.Writer) { reservationText(w, r) })
			})
		},
	}
	c.Flags().DurationVar(&ttl, "ttl", 0, "new TTL (default: the current one)")
	return c
}

func (a *app) reserveRemove() *cobra.Command {
	return &cobra.Command{
		Use: "rm JOB", Short: "release a job's reservation", Args: cli.ExactArgs(1), Example: "  strake reserve rm job-4711",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				r, err := findReservation(ctx, cell, args[0])
				if err == nil {
					err = cell.EndReservation(ctx, r.Job)
				}
				if err != nil {
					return err
				}
				return a.Print(map[string]string{"ended": args[0]}, func(w io.Writer) { fmt.Fprintf(w, "reservation of job %s ended\n", args[0]) })
			})
		},
	}
}
