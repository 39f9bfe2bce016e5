package cellcmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/version"
	"strake/proto/pb"
)

func (a *app) cellFinalize() *cobra.Command {
	request := &pb.FinalizeCellRequest{}
	c := &cobra.Command{
		Use: "finalize", Short: "finish an upgrade: turn on the new formats, which rules out a rollback", Args: cli.ExactArgs(0),
		Long: `Let the cell store the newest formats. This is the last step of an upgrade, and cannot be
undone: afterwards the servers cannot return to an earlier release. Clients of release 0.6.0
keep working. A new cell is finalized already, and repeating the command changes nothing.

All servers must be up and run the new release. The error names those that do not.`,
		Example: "  strake cell finalize --dry-run\n  strake cell finalize\n  strake cell finalize --skip-absent",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				done, err := finalize(ctx, cell, request)
				if err != nil {
					return errs.Wrap(err, "finalize the cell")
				}
				return a.Print(done, done.print)
			})
		},
	}
	c.Flags().BoolVar(&request.DryRun, "dry-run", false, "only check that the cell can be finalized")
	c.Flags().BoolVar(&request.SkipAbsent, "skip-absent", false, "go ahead although chunk servers are down; they can return with either release")
	return c
}

// finalization is the result of strake cell finalize.
type finalization struct {
	DryRun        bool     `json:"dry_run"`
	PreviousLevel uint32   `json:"previous_level"`
	FormatLevel   uint32   `json:"format_level"`
	Features      []string `json:"features"`
	Skipped       []uint64 `json:"skipped_servers"`
	ToDo          []string `json:"to_do"`
}

func finalize(ctx context.Context, cell *client.Cell, r *pb.FinalizeCellRequest) (finalization, error) {
	reply, err := pb.NewOperationsClient(cell.Internal().Leader()).FinalizeCell(ctx, r)
	if err != nil {
		return finalization{}, err
	}
	return finalization{DryRun: r.DryRun, PreviousLevel: reply.PreviousLevel, FormatLevel: reply.FormatLevel,
		Features: cli.OrEmpty(reply.Features), Skipped: cli.OrEmpty(reply.Skipped), ToDo: cli.OrEmpty(reply.ToDo)}, nil
}

func (f finalization) print(w io.Writer) {
	features := strings.Join(f.Features, ", ")
	switch {
	case f.PreviousLevel == f.FormatLevel:
		fmt.Fprintf(w, "the cell is finalized already, at format level %d\n", f.FormatLevel)
	case f.DryRun:
		fmt.Fprintf(w, "the cell can be finalized; that would rule out a rollback, and turn on: %s\n", features)
	default:
		fmt.Fprintf(w, "finalized the cell, and turned on: %s\n", features)
		if version.Level(f.PreviousLevel) < version.BlockHashes {
			fmt.Fprintln(w, "the periodic scrub adds block hashes to the existing data; to do that now:  strake scrub start")
		}
	}
	if version.Level(f.FormatLevel) < version.Newest {
		fmt.Fprintln(w, "the metadata leader runs an earlier release than this command; after upgrading the servers, finalize again")
	}
	for _, id := range f.Skipped {
		fmt.Fprintf(w, "chunk server %d is down; it uses the new formats once it runs the new release\n", id)
	}
	if len(f.ToDo) > 0 {
		fmt.Fprintln(w, "\nin the finalized cell, `strake status` reports these as problems:")
	}
	for _, step := range f.ToDo {
		cli.Hanging(w, "  - ", step)
	}
}
