package cellcmd

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/activity"
	"strake/ctl/cli"
	"strake/ctl/commands/cacmd"
	"strake/ctl/commands/qoscmd"
	"strake/internal/errs"
	"strake/internal/layout"
)

// statusTimeout is long enough for a leader election, and short enough for a monitoring check.
const statusTimeout = 7 * time.Second

// healthExit is the exit code of `strake status` by health.
var healthExit = map[string]int{"healthy": 0, "degraded": 1, "at-risk": 2}

func (a *app) statusCommand() *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "show the health of the cell; exit 0 healthy, 1 degraded, 2 data at risk", Args: cli.ExactArgs(0),
		Long: `Show the health of the cell, how much data it stores and has room for, its problems and its warnings.

Exit codes:
  0  healthy, or still without chunk servers; there may be warnings, such as a cell on one host
  1  degraded: a problem is listed, or no metadata server could be reached
  2  data is at risk or lost, or the metadata servers have no quorum`,
		Example: "  strake status\n  strake status --cell 10.0.0.1:7400,10.0.0.2:7400,10.0.0.3:7400 -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), statusTimeout)
			defer cancel()
			err := a.WithCell(ctx, func(ctx context.Context, cell *client.Cell) error {
				s, err := cell.Status(ctx)
				if err != nil {
					return err
				}
				a.Exit = healthExit[s.Health]
				shown := shownStatus{CellStatus: s}
				if s.Tenant == "" {
					list, _ := activity.ReadStandbys(ctx, cell) // If this fails, the status still has the standby warnings.
					shown.Standby = list.Summary()
				}
				return a.Print(shown, func(w io.Writer) { statusText(w, shown) })
			})
			if lost := a.noQuorum(cmd.Context(), err); lost != nil {
				a.PrintError(lost, a.JSON())
				a.Exit = healthExit["at-risk"]
				return nil
			}
			return err
		},
	}
}

// noQuorum returns an error that explains the lost quorum if err is due to a cell without a leader, and otherwise nil.
func (a *app) noQuorum(ctx context.Context, err error) error {
	if errs.KindOf(err) != errs.Unavailable {
		return nil
	}
	lost := client.CheckQuorum(ctx, a.ClientConfig())
	if lost == nil {
		return nil
	}
	return &errs.Error{Op: lost.Error(), Kind: errs.Unavailable, Cause: err, Hint: errs.HintOf(lost)}
}

// shownStatus is the result of strake status.
type shownStatus struct {
	client.CellStatus
	Standby *activity.StandbySummary `json:"standby,omitempty"`
}

func standbyText(s *activity.StandbySummary) string {
	if s == nil {
		return ""
	}
	text := layout.CountText(s.Replicas, "replica", "replicas")
	if s.Incomplete > 0 {
		text += fmt.Sprintf(", %d without a step so far", s.Incomplete)
	}
	if s.Furthest != "" {
		text += fmt.Sprintf("; the largest lag is %s, of %s", s.Lag, s.Furthest)
	}
	return text
}

// formatsText says whether the servers can be rolled back. It is empty for a caller that is confined to a tenant.
func formatsText(s client.CellStatus) string {
	switch {
	case s.FormatLevel == 0:
		return ""
	case s.Finalized:
		return fmt.Sprintf("level %d, finalized (no rollback to an earlier release)", s.FormatLevel)
	case s.RollbackTo == "":
		return fmt.Sprintf("level %d, not finalized; a rollback is no longer possible", s.FormatLevel)
	}
	return fmt.Sprintf("level %d, not finalized; a rollback to release %s or later is possible", s.FormatLevel, s.RollbackTo)
}

func healthText(s client.CellStatus) string {
	health := activity.HealthText(s.Health, s.ServersUp)
	if health == activity.NotReady {
		health += ": the cell needs chunk servers to store data"
	}
	return health
}

func dataText(s client.CellStatus) string {
	room := activity.RoomText(s)
	if room == "" {
		return ""
	}
	return layout.SizeText(s.DataBytes) + " stored, " + room
}

func resilienceText(s client.CellStatus) string {
	if s.Overwrites == "" {
		return ""
	}
	text := "if one server stops, " + s.Overwrites
	if s.ServersDown > 0 || s.SegmentsDegraded > 0 || s.SegmentsAtRisk > 0 { // The estimate assumes that all devices are up.
		return "once the cell has recovered: " + text
	}
	return text
}

func statusText(w io.Writer, s shownStatus) {
	space := fmt.Sprintf("%s used, %s reserved by open segments and %s other of %s", layout.SizeText(s.UsedBytes), layout.SizeText(s.ReservedBytes), layout.SizeText(s.OtherBytes), layout.SizeText(s.TotalBytes))
	scope := ""
	if s.Tenant != "" {
		scope = s.Tenant + "; the lines below count only its data"
		space = fmt.Sprintf("%s used and %s reserved by open segments, in a cell of %s", layout.SizeText(s.UsedBytes), layout.SizeText(s.ReservedBytes), layout.SizeText(s.TotalBytes))
	}
	guaranteed := ""
	if s.GuaranteedBytes > 0 {
		guaranteed = layout.SizeText(s.GuaranteedBytes) + " for volumes with reserved space, used or not"
	}
	cli.Pairs(w, [][2]string{
		{"cell", s.Cell}, {"health", healthText(s.CellStatus)},
		{"chunk servers", fmt.Sprintf("%d up, %d down", s.ServersUp, s.ServersDown)},
		{"RDMA", rdmaText(s.RDMA)},
		{"tenant", scope},
		{"data", dataText(s.CellStatus)},
		{"volumes", strconv.FormatUint(s.Volumes, 10)},
		{"segments", fmt.Sprintf("%d: %d degraded, %d at risk, %d unreadable", s.Segments, s.SegmentsDegraded, s.SegmentsAtRisk, s.SegmentsLost)},
		{"space", space + " (raw, with parity)"}, {"guaranteed", guaranteed},
		{"can lose", activity.CanLoseText(s.CellStatus)},
		{"resilience", resilienceText(s.CellStatus)},
		{"standby", standbyText(s.Standby)},
		{"formats", formatsText(s.CellStatus)},
	})
	tierTable(w, s.CellStatus)
	fmt.Fprintln(w)
	cli.MemberTable(w, s.Members)
	for _, p := range s.Problems {
		fmt.Fprintln(w)
		cli.Hanging(w, "! ", p)
	}
	cli.PrintWarnings(w, s.Warnings)
}

func tierTable(w io.Writer, s client.CellStatus) {
	if len(s.Tiers) == 0 {
		return
	}
	var rows [][]string
	for _, t := range s.Tiers {
		stored, room := "-", "-"
		if s.RoomGeometry != "" {
			stored, room = layout.SizeText(t.DataBytes), layout.SizeText(t.RoomBytes)
		}
		rows = append(rows, []string{t.Tier, fmt.Sprint(t.Devices), fmt.Sprint(t.Volumes),
			layout.SizeText(t.UsedBytes), layout.SizeText(t.ReservedBytes), layout.SizeText(t.OtherBytes), layout.SizeText(t.TotalBytes), stored, room})
	}
	fmt.Fprintln(w)
	cli.Table(w, []string{"TIER", "DEVICES", "VOLUMES", "USED", "RESERVED", "OTHER", "TOTAL", "STORED", "ROOM"}, rows)
}

func (a *app) serverCommand() *cobra.Command {
	return cli.Group("server", "chunk servers", a.serverList(), cacmd.JoinCommand(a.App), a.drain("server"), a.undrain("server"), a.serverMaintenance(), a.serverOKToStop(), a.serverRemove(), qoscmd.CalibrateCommand(a.App))
}

func (a *app) serverList() *cobra.Command {
	return &cobra.Command{
		Use: "ls", Short: "list chunk servers and their devices", Args: cli.ExactArgs(0), Example: "  strake server ls",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				list, err := cell.Servers(ctx)
				if err != nil {
					return err
				}
				return a.Print(map[string]any{"servers": cli.OrEmpty(list)}, func(w io.Writer) { serverTable(w, list) })
			})
		},
	}
}

func serverTable(w io.Writer, list []client.ServerInfo) {
	if len(list) == 0 {
		fmt.Fprintln(w, "no chunk servers; start one: strake chunkd serve --device DIR --cell HOST:PORT")
		return
	}
	var rows [][]string
	for _, s := range list {
		for i, d := range s.Devices {
			row := []string{"", "", "", "", strconv.FormatUint(d.ID, 10), d.State, layout.SizeText(d.UsedBytes), layout.SizeText(d.ReservedBytes), layout.SizeText(d.TotalBytes), qoscmd.CapacityText(d.Capacity), d.Path}
			if d.Tier == layout.Warm.String() {
				row[4] += " (warm)"
			}
			if i == 0 {
				copy(row, []string{strconv.FormatUint(s.ID, 10), s.Address, s.Domain, s.State})
			}
			rows = append(rows, row)
		}
	}
	cli.Table(w, []string{"ID", "ADDRESS", "DOMAIN", "STATE", "DEVICE", "DEVICE STATE", "USED", "RESERVED", "TOTAL", "CAPACITY", "PATH"}, rows)
	transportTable(w, list)
	for _, s := range list {
		if !s.MaintenanceUntil.IsZero() {
			fmt.Fprintf(w, "\nserver %d is in maintenance until %s\n", s.ID, cli.TimeText(s.MaintenanceUntil, ""))
		}
		if s.Drained {
			fmt.Fprintf(w, "\nserver %d is drained and safe to remove; once it is stopped:  strake server rm %d --yes\n", s.ID, s.ID)
		}
		for _, d := range s.Devices {
			if d.Note != "" {
				fmt.Fprintf(w, "\n! %s\n", d.Note)
			}
		}
	}
}
