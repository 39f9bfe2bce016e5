package qoscmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/internal/cli"
)

// sloMissed is the part of requests that an objective lets take longer.
const sloMissed = 0.01

// Attainment is how a class's objective was kept.
type Attainment struct {
	Class    string  `json:"class"`
	P99Ns    int64   `json:"p99_ns"`
	Bytes    int64   `json:"bytes"`
	Judged5m uint64  `json:"judged_5m"`
	Kept5m   float64 `json:"kept_5m"` // part of the requests; 1 when there were none
	Burn5m   float64 `json:"burn_5m"` // 1: exactly as many late ones as the objective allows
	Judged1h uint64  `json:"judged_1h"`
	Kept1h   float64 `json:"kept_1h"`
	Burn1h   float64 `json:"burn_1h"`
	Met      bool    `json:"met"` // over the hour

	Silent []uint64 `json:"silent_servers,omitempty"` // their requests are not counted
}

func (a *app) sloCommand() *cobra.Command {
	return &cobra.Command{
		Use: "slo", Short: "show whether classes meet their latency objectives", Args: cli.ExactArgs(0),
		Long: `For each class with a latency objective (strake class set NAME --slo 2ms), show the share of
requests that met it over 5 minutes and over an hour, and the burn rate: how many times faster
than allowed the error budget (1 %) is spent. Latency is measured at the chunk servers, from
receipt to reply. Requests that fail, or are rejected for a deadline or a full queue, count as late.`,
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
				list := attainments(classes, servers)
				return a.Print(cli.OrEmpty(list), func(w io.Writer) { sloTable(w, list) })
			})
		},
	}
}

// attainments sums the servers' counts up.
func attainments(classes []client.Class, servers []client.ServerFigures) (list []Attainment) {
	var silent []uint64
	for _, s := range servers {
		if s.Err != nil {
			silent = append(silent, s.Server.ID)
		}
	}
	for _, c := range classes {
		if c.SLO == 0 {
			continue
		}
		sum := client.SLOFigures{}
		for _, s := range servers {
			for _, o := range s.SLOs {
				if o.Class == c.Number {
					sum.Judged5m, sum.Late5m = sum.Judged5m+o.Judged5m, sum.Late5m+o.Late5m
					sum.Judged1h, sum.Late1h = sum.Judged1h+o.Judged1h, sum.Late1h+o.Late1h
				}
			}
		}
		late := func(late, judged uint64) float64 {
			if judged == 0 {
				return 0
			}
			return float64(late) / float64(judged)
		}
		short, hour := late(sum.Late5m, sum.Judged5m), late(sum.Late1h, sum.Judged1h)
		list = append(list, Attainment{Class: c.Name, P99Ns: int64(c.SLO), Bytes: c.SLOBytes, Judged5m: sum.Judged5m, Kept5m: 1 - short, Burn5m: short / sloMissed,
			Judged1h: sum.Judged1h, Kept1h: 1 - hour, Burn1h: hour / sloMissed, Met: hour <= sloMissed, Silent: silent})
	}
	return list
}

func sloTable(w io.Writer, list []Attainment) {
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
		}
		kept5m, burn5m := windowText(o.Judged5m, o.Kept5m, o.Burn5m)
		kept1h, burn1h := windowText(o.Judged1h, o.Kept1h, o.Burn1h)
		rows = append(rows, []string{o.Class, sloText(client.Class{SLO: time.Duration(o.P99Ns), SLOBytes: o.Bytes}), kept5m, burn5m, kept1h, burn1h, fmt.Sprint(o.Judged1h), met})
	}
	cli.Table(w, []string{"CLASS", "OBJECTIVE", "KEPT 5m", "BURN 5m", "KEPT 1h", "BURN 1h", "REQUESTS 1h", ""}, rows)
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
