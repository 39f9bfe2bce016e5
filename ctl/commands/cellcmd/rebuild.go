package cellcmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/layout"
)

func (a *app) rebuildCommand() *cobra.Command {
	return cli.Group("rebuild", "rebuilds of lost shards", &cobra.Command{
		Use: "status", Short: "show lost and moving shards, the rebuild rate and the time left", Args: cli.ExactArgs(0),
		Example: "  strake rebuild status\n  strake rebuild status -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				r, err := cell.Rebuild(ctx)
				if err != nil {
					return err
				}
				return a.Print(r, func(w io.Writer) { rebuildText(w, &r) })
			})
		},
	})
}

func rebuildText(w io.Writer, r *client.RebuildInfo) {
	lines := [][2]string{
		{"to rebuild", fmt.Sprintf("%s, %s", layout.CountText(r.LostShards, "shard", "shards"), layout.SizeText(r.LostBytes))},
		{"moving", fmt.Sprintf("%s, %s", layout.CountText(r.MovingShards, "shard", "shards"), layout.SizeText(r.MovingBytes))},
		{"at risk", layout.CountText(r.AtRisk, "segment", "segments")},
		{"running", fmt.Sprintf("%s, %s/s", layout.CountText(r.Running, "task", "tasks"), layout.SizeText(r.BytesPerSecond))},
		{"done", fmt.Sprintf("%s rebuilt, %s; %d repaired in place", layout.CountText(r.RebuiltShards, "shard", "shards"), layout.SizeText(r.RebuiltBytes), r.RepairedShards)},
		{"eta", etaText(r)},
	}
	if r.Failed > 0 {
		lines = append(lines, [2]string{"failed attempts", fmt.Sprintf("%d, the last: %s", r.Failed, r.LastError)})
	}
	cli.Pairs(w, lines)
	for _, device := range r.Waiting {
		fmt.Fprintf(w, "\nwaiting: %s\n", device)
	}
	if r.Lacking > 0 {
		fmt.Fprintf(w, "\n! %s can't be rebuilt now: fewer than k shards are available; run `strake status` for next steps\n", layout.CountText(r.Lacking, "segment", "segments"))
	}
	if r.Homeless > 0 {
		fmt.Fprintf(w, "\n! no device can take the shards of %s: add servers or devices\n", layout.CountText(r.Homeless, "segment", "segments"))
	}
}

func etaText(r *client.RebuildInfo) string {
	switch {
	case r.Running == 0 && r.Lacking+r.Homeless > 0:
		return "blocked, see below"
	case r.HeldUpBy != "":
		return "held up by " + r.HeldUpBy
	case r.LostShards+r.MovingShards+r.Running == 0:
		return "nothing to do"
	case r.ETASeconds == 0:
		return "not known yet"
	}
	return (time.Duration(r.ETASeconds) * time.Second).String()
}
