package qoscmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/internal/activity"
	"strake/ctl/internal/commands/cli"
	"strake/internal/qos"
)

func (a *app) sloCommand() *cobra.Command {
	return &cobra.Command{
		Use: "slo", Short: "show whether classes meet their latency objectives", Args: cli.ExactArgs(0),
		Long: `For each class with a latency objective (strake class set NAME --slo 2ms), show the share of
requests that met it over 5 minutes and over an hour, and the burn rate: how many times faster
than allowed the error budget (1 %) is spent. Latency is measured at the chunk servers, from
receipt to reply. Requests that fail, or are rejected for a deadline or a full queue, count as late.
For an enforced objective, it also shows which classes are being slowed, and by how much. Those
lines also count the requests that only their clients found late.`,
		Example: "  strake slo\n  strake slo -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				classes, err := cell.Classes(ctx)
				if err != nil {
					return err
				}
				servers, err := cell.Figures(ctx)
				if err != nil {
					return err
				}
				enforcements, err := cell.Enforcements(ctx)
				if err != nil {
					return err
				}
				list := activity.Enforced(activity.Attainments(classes, servers), enforcements)
				return a.Print(cli.OrEmpty(list), func(w io.Writer) { sloTable(w, list) })
			})
		},
	}
}

func sloTable(w io.Writer, list []activity.Attainment) {
	if len(list) == 0 {
		fmt.Fprintln(w, "no class has an objective; set one with: strake class set inference --slo 2ms --slo-size 64KiB")
		return
	}
	var rows [][]string
	for _, o := range list {
		met := "met"
		switch {
		case o.Judged1h == 0:
			met = "no requests"
		case !o.Met:
			met = "MISSED"
		case o.Enforcement != nil && o.Enforcement.State == qos.OutOfReach:
			met = "met at the servers, out of reach now"
		}
		kept5m, burn5m := windowText(o.Judged5m, o.Kept5m, o.Burn5m)
		kept1h, burn1h := windowText(o.Judged1h, o.Kept1h, o.Burn1h)
		rows = append(rows, []string{o.Class, sloText(client.Class{SLO: time.Duration(o.P99Ns), SLOBytes: o.Bytes, Enforce: o.Enforcement != nil}), kept5m, burn5m, kept1h, burn1h, fmt.Sprint(o.Judged1h), met})
	}
	cli.Table(w, []string{"CLASS", "OBJECTIVE", "KEPT 5m", "BURN 5m", "KEPT 1h", "BURN 1h", "REQUESTS 1h", ""}, rows)
	for _, o := range list {
		for _, note := range o.Notes() {
			fmt.Fprintf(w, "\n%s\n", note)
		}
	}
	if silent := list[0].Silent; len(silent) > 0 {
		fmt.Fprintf(w, "\n! chunk servers %v did not answer: their requests are not counted\n", silent)
	}
}

// windowText writes the part kept and the burn; a time without requests has neither.
func windowText(judged uint64, kept, burn float64) (string, string) {
	if judged == 0 {
		return "-", "-"
	}
	return fmt.Sprintf("%.3f%%", 100*kept), fmt.Sprintf("%.2f", burn)
}
