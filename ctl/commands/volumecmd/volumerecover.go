package volumecmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
)

func (a *app) volumeRecover() *cobra.Command {
	var after int64
	var yes bool
	c := &cobra.Command{
		Use: "recover NAME", Short: "recover a volume whose writer is gone, accepting data loss if necessary", Args: cli.ExactArgs(1),
		Long: `Recover a volume whose writer is gone, as the next client to open it would. If a chunk
server is already recovering it, the command waits for that recovery.

If more servers are unreachable than parity covers, recovery is blocked and the command
lists them. If they come back, nothing is lost. Only if they are permanently lost, use
--accept-loss-after SEQ to discard the unrecoverable writes: the volume's log then ends at
SEQ or later, and stays readable up to there. Without --yes, the command only reports what
would be lost. The cell records who accepted the loss.

Recovery determines where the log ends. It cannot repair sealed segments that have lost more
shards than parity covers; it reports them, with the next steps.`,
		Example: "  strake volume recover train\n  strake volume recover train --accept-loss-after 1234\n  strake volume recover train --accept-loss-after 1234 --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			o := client.RecoverOptions{AcceptLoss: cmd.Flags().Changed("accept-loss-after"), LossAfter: uint64(max(after, 0)), Commit: yes}
			if after < 0 || yes && !o.AcceptLoss {
				return cli.Usagef("--yes requires --accept-loss-after SEQ, where SEQ is 0 or more")
			}
			return a.WithVolume(cmd.Context(), "recover volume", args[0], func(ctx context.Context, cell *client.Cell) error {
				return a.recoverVolume(ctx, cell, cli.NameIn(cell, args[0]), o)
			})
		},
	}
	c.Flags().Int64Var(&after, "accept-loss-after", 0, "discard the writes after this sequence number that cannot be recovered")
	c.Flags().BoolVar(&yes, "yes", false, "confirm the data loss")
	return c
}

func (a *app) recoverVolume(ctx context.Context, cell *client.Cell, name string, o client.RecoverOptions) error {
	r, err := cell.RecoverVolume(ctx, name, o)
	if err != nil && r.Done {
		return err // nothing is left to accept
	}
	if errs.KindOf(err) == errs.InvalidArgument && isFileSystem(ctx, cell, name) {
		return errs.New(errs.InvalidArgument, "recover volume "+name, "it is a file system, and no recovery of its index is blocked").
			WithHint("its name server recovers it; to look for lost files: strake fs check %s", name)
	}
	if err != nil {
		return recoverHint(err, name, o)
	}
	if !r.Done {
		return errs.New(errs.InvalidArgument, "recover volume "+name, "everything after seq %d would be lost: %s", r.Cut, lossText(r)).
			WithHint("to accept the loss: strake volume recover %s --accept-loss-after %d --yes", name, r.Cut)
	}
	return a.Print(r, func(w io.Writer) {
		if r.Blocked == "" {
			fmt.Fprintf(w, "%s is recovered up to seq %d; nothing is lost\n", r.Volume, r.Cut)
			return
		}
		fmt.Fprintf(w, "%s ends at seq %d now; lost: %s\n", r.Volume, r.Cut, lossText(r))
		lostLines(w, r.Lost, r.LostHint)
	})
}

func isFileSystem(ctx context.Context, cell *client.Cell, name string) bool {
	_, err := cell.FileSystem(ctx, name)
	return err == nil
}

// recoverHint adds a hint that the loss can be accepted, unless it already was.
func recoverHint(err error, name string, o client.RecoverOptions) error {
	kind := errs.KindOf(err)
	if o.AcceptLoss || kind != errs.Undecided && kind != errs.Corrupt && kind != errs.Unavailable {
		return err
	}
	return errs.As(err, kind, "").(*errs.Error).
		WithHint("bring the named servers back, with their devices; if they are permanently lost: strake volume recover %s "+
			"--accept-loss-after 0 shows what would be lost", name)
}

func lossText(r client.Recovered) string {
	if r.LostStripes == 0 {
		return "any writes that no reachable server has seen"
	}
	return fmt.Sprintf("%s with %s, up to seq %d, that a server still lists, and any writes that no reachable server has seen",
		layout.CountText(r.LostStripes, "stripe", "stripes"), layout.SizeText(r.LostBytes), r.LastLost)
}
