package cellcmd

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/repair/reconcile"
	"strake/proto/pb"
)

func (a *app) rebalanceCommand() *cobra.Command {
	return cli.Group("rebalance", "move sealed segments from full devices to empty ones",
		a.rebalanceVerb("start", "move shards in the background until devices are evenly filled", client.StartRebalance),
		a.rebalanceVerb("status", "show device fill, the data left to move and the time left", 0),
		a.rebalanceVerb("stop", "stop a rebalance that you have started", client.StopRebalance),
		a.rackMovesVerb("pause", "pause the automatic moves, which spread segments over zones and racks and even out the devices", true),
		a.rackMovesVerb("resume", "resume those moves", false))
}

func (a *app) rackMovesVerb(verb, short string, paused bool) *cobra.Command {
	return &cobra.Command{
		Use: verb, Short: short, Args: cli.ExactArgs(0), Example: "  strake rebalance " + verb,
		Long: `The cell moves shards by itself if a segment could survive the loss of a zone or rack, but does not as
it lies, and if its devices are unevenly filled. "pause" stops both until "resume", also across restarts.
New segments are still placed well. Rebuilds, drains, tier moves, the moves that separate shards on one
host, and a rebalance that you have started go on. "strake status" counts the segments that are left,
and says whether their moves are paused.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				_, err := pb.NewOperationsClient(cell.Internal().Leader()).PauseRackMoves(ctx, &pb.PauseRackMovesRequest{Paused: paused})
				if err != nil {
					return errs.Wrap(err, "%s the automatic moves", verb)
				}
				return a.Print(map[string]bool{"paused": paused}, func(w io.Writer) { fmt.Fprintf(w, "the automatic moves are %sd\n", verb) })
			})
		},
	}
}

func (a *app) rebalanceVerb(verb, short string, change client.RebalanceChange) *cobra.Command {
	return &cobra.Command{
		Use: verb, Short: short, Args: cli.ExactArgs(0),
		Example: "  strake rebalance " + verb + "\n  strake rebalance " + verb + " -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				r, err := cell.Rebalance(ctx, change)
				if err != nil {
					return err
				}
				return a.Print(r, func(w io.Writer) {
					rebalanceText(w, &r)
					if change == client.StopRebalance && r.Running {
						fmt.Fprintln(w, "\nthe cell is rebalancing by itself; to stop that too:  strake rebalance pause")
					}
				})
			})
		},
	}
}

func rebalanceText(w io.Writer, r *client.RebalanceInfo) {
	running, eta := "no", "nothing to do"
	switch {
	case r.Running && r.Tasks == 0:
		running = "yes, no moves in progress"
	case r.Running:
		running = fmt.Sprintf("%s, %s/s", layout.CountText(r.Tasks, "move", "moves"), layout.SizeText(r.BytesPerSecond))
	}
	switch {
	case r.LeftBytes > 0 && !r.Running && (r.RackMovesPaused || r.SpreadPermille <= reconcile.BalanceStart):
		eta = "not running:  strake rebalance start"
	case r.LeftBytes > 0 && !r.Running:
		eta = "a rebalance starts by itself within a minute; if the spread stays, the failure domains allow no further move"
	case r.LeftBytes > 0 && r.ETASeconds == 0:
		eta = "not known yet"
	case r.LeftBytes > 0:
		eta = (time.Duration(r.ETASeconds) * time.Second).String()
	}
	cli.Pairs(w, [][2]string{
		{"running", running},
		{"spread", fmt.Sprintf("%.1f %% between the fullest and the emptiest device; the target is at most %.0f %%", float64(r.SpreadPermille)/10, float64(r.GoalPermille)/10)},
		{"left", layout.SizeText(r.LeftBytes)},
		{"moved", fmt.Sprintf("%s, %s", layout.CountText(r.MovedShards, "shard", "shards"), layout.SizeText(r.MovedBytes))},
		{"eta", eta},
	})
	if r.RackMovesPaused {
		fmt.Fprintln(w, "\nthe automatic moves are paused; resume them:  strake rebalance resume")
	}
	var rows [][]string
	for _, d := range r.Devices {
		fill := 100 * float64(d.HeldBytes) / float64(max(1, d.TotalBytes))
		rows = append(rows, []string{strconv.FormatUint(d.Device, 10), strconv.FormatUint(d.Server, 10), layout.SizeText(d.HeldBytes), layout.SizeText(d.TotalBytes), fmt.Sprintf("%.1f %%", fill)})
	}
	fmt.Fprintln(w)
	cli.Table(w, []string{"DEVICE", "SERVER", "HOLDS", "TOTAL", "FILL"}, rows)
}
