package qoscmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/activity"
	"strake/ctl/cli"
	"strake/internal/qos"
)

func (a *app) sloCommand() *cobra.Command {
	return &cobra.Command{
		Use: "slo", Short: "show whether classes meet their latency objectives", Args: cli.ExactArgs(0),
		Long: `For each class with a latency objective (strake class set NAME --slo 2ms), show the share of
requests that met it over 5 minutes and over an hour, and the burn rate: how many times faster
than allowed the error budget (1 %) is spent.

Each class has two rows. The servers measure a request from receipt to reply. The clients measure
the application's whole call, with the network and the waits inside the client, but not the time
that it waits in the kernel or a socket until a mount, an export or the agent takes it. Requests
that fail, or are rejected for a deadline or a full queue, count as late. A tenant sees only the
row of its own clients.

For an enforced objective, it also shows which classes are being slowed, and by how much.

The exit code does not depend on any figure. In JSON, met, judged_*, kept_* and burn_* are
the servers' figures, and clients has the same for the clients. Other fields are:

  - verdict: The last hour on both sides: met, missed, met-at-servers-only, clients-unknown
    or no-requests. Use this in scripts, because met is also true without requests.
  - clients.missed_by_tenants: The tenants whose own calls missed the objective.
  - clients.counted_ns: The time since the leader took over or any class got a new
    objective, up to an hour. The figures of an older objective can cover more.
  - clients.old_clients: The connected clients that report nothing, whatever class they use.
  - tenant: Set for a tenant, and with --tenant. clients then has only that tenant's calls,
    and the servers' counts are zero.
  - class, p99_ns, bytes, enforced: The class, and its --slo, --slo-size and --enforce.
  - silent_servers: The chunk servers that did not answer. Their requests are not counted.
  - server_restarted_at: The latest restart of a chunk server, if it is within the last hour
    and the cell's newest 1,000 events.
  - enforcement.state: idle (no recent requests), watching (the leader slows no class),
    slowing, or out-of-reach (slowing does not meet the objective).
  - enforcement.late: The share of requests in about the last ten seconds that were late at
    a server or a client, from 0 to 1.
  - enforcement.slowed: A list with each slowed class, its rates bytes_per_s and
    bytes_per_s_before, and the number of servers involved. In these rates, a small request
    counts as 16 KiB.`,
		Example: "  strake slo\n  strake slo -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				list, err := activity.Objectives(ctx, cell)
				if err != nil {
					return err
				}
				if cell.Tenant() != "" && !slices.ContainsFunc(list, activity.Attainment.HasClientFigure) {
					a.warnOfEmptyTenant(ctx, cell)
				}
				return a.Print(cli.OrEmpty(list), func(w io.Writer) { sloTable(w, list) })
			})
		},
	}
}

// warnOfEmptyTenant warns of a tenant that may be misspelled. If the caller acts for an unknown tenant, the
// cell describes that tenant as empty.
func (a *app) warnOfEmptyTenant(ctx context.Context, cell *client.Cell) {
	tenant, err := cell.LookUpTenant(ctx, cell.Tenant()) // an error only skips the warning
	if err == nil && tenant.Volumes == 0 {
		a.Warnf("tenant %s does not exist or has no volumes; `strake tenant ls` lists the tenants", tenant.Name)
	}
}

func sloTable(w io.Writer, list []activity.Attainment) {
	if len(list) == 0 {
		fmt.Fprintln(w, "no class has an objective; set one with: strake class set inference --slo 2ms --slo-size 64KiB")
		return
	}
	var rows [][]string
	for _, o := range list {
		if o.Tenant == "" {
			rows = append(rows, sloRow(o, o.Compliance, "servers", serversText(o)))
		}
		switch {
		case !o.HasClientFigure():
			rows = append(rows, sloRow(o, activity.Compliance{}, "clients", "no figure"))
		case o.Clients.Met:
			rows = append(rows, sloRow(o, o.Clients.Compliance, "clients", "met"))
		default:
			rows = append(rows, sloRow(o, o.Clients.Compliance, "clients", "MISSED"))
		}
	}
	cli.Table(w, []string{"CLASS", "OBJECTIVE", "KEPT 5m", "BURN 5m", "KEPT 1h", "BURN 1h", "REQUESTS 1h", "SEEN BY", ""}, rows)
	for _, o := range list {
		for _, note := range o.Notes() {
			fmt.Fprintf(w, "\n%s\n", note)
		}
	}
	for _, note := range activity.Caveats(list) {
		fmt.Fprintf(w, "\n%s\n", note)
	}
	if silent := list[0].Silent; len(silent) > 0 {
		fmt.Fprintf(w, "\n! chunk servers %v did not answer: their requests are not counted\n", silent)
	}
}

// sloRow returns the row for what one side has measured.
func sloRow(o activity.Attainment, c activity.Compliance, side, result string) []string {
	objective := sloText(client.Class{SLO: time.Duration(o.P99Ns), SLOBytes: o.Bytes, Enforce: o.Enforced})
	kept5m, burn5m := windowText(c.Judged5m, c.Kept5m, c.Burn5m)
	kept1h, burn1h := windowText(c.Judged1h, c.Kept1h, c.Burn1h)
	return []string{o.Class, objective, kept5m, burn5m, kept1h, burn1h, fmt.Sprint(c.Judged1h), side, result}
}

func serversText(o activity.Attainment) string {
	switch {
	case o.Judged1h == 0:
		return "no requests"
	case !o.Met:
		return "MISSED"
	case o.Enforcement != nil && o.Enforcement.State == qos.OutOfReach:
		return "met at the servers, out of reach now"
	case o.Verdict == activity.VerdictServersOnly:
		return "met at the servers only"
	}
	return "met"
}

// windowText formats the fraction of requests that met the objective, and the burn rate. A window without
// requests has neither.
func windowText(judged uint64, kept, burn float64) (string, string) {
	if judged == 0 {
		return "-", "-"
	}
	return activity.KeptText(kept), activity.BurnText(burn)
}
