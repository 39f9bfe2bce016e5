package volumecmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
)

// flattenPoll is the interval at which a flatten is polled.
const flattenPoll = 500 * time.Millisecond

func (a *app) volumeFlatten() *cobra.Command {
	var detach, stop bool
	c := &cobra.Command{
		Use: "flatten NAME", Short: "make a clone independent of its origin snapshot", Args: cli.ExactArgs(1),
		Long: `Copy the data that a clone shares with its origin snapshot, so that it no longer depends on it.
The clone stays writable. Its writer does the copying, or a chunk server if it has none, and
the work resumes after a crash. Without --detach the command waits and shows progress. Ctrl-C
ends the wait; --stop ends the copying and keeps what was copied. Earlier snapshots of the
clone depend on the origin until they are removed. A volume that was rolled back counts as a
clone of the snapshot that it was rolled back to.`,
		Example: "  strake volume flatten experiment\n  strake volume flatten experiment --detach\n  strake volume flatten experiment --stop",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithVolume(cmd.Context(), "flatten volume", args[0], func(ctx context.Context, cell *client.Cell) error {
				v, err := cell.FlattenVolume(ctx, args[0], stop)
				if err == nil && !stop && !detach {
					v, err = a.awaitFlat(ctx, cell, v)
				}
				if err != nil {
					return err
				}
				return a.Print(v, func(w io.Writer) { flattenText(w, v, stop) })
			})
		},
	}
	c.Flags().BoolVar(&detach, "detach", false, "start the flatten and return at once")
	c.Flags().BoolVar(&stop, "stop", false, "stop a flatten in progress")
	return c
}

// awaitFlat waits until a flatten has ended. The data that a clone shares is counted in its map roots, so
// there is no progress to show until the first root is written.
func (a *app) awaitFlat(ctx context.Context, cell *client.Cell, v client.VolumeInfo) (_ client.VolumeInfo, err error) {
	if v.Flattening && v.Inherited == 0 && !a.JSON() {
		fmt.Fprintf(a.Err, "flatten %s: %s\n", v.Name, toCopyText(v))
	}
	for v.Flattening && v.Inherited == 0 {
		if v, err = pollAgain(ctx, cell, v); err != nil {
			return v, err
		}
	}
	if !v.Flattening {
		return v, nil
	}
	p := a.NewProgress("flatten "+v.Name, int64(v.Inherited))
	defer p.Finish()
	for left := v.Inherited; v.Flattening; left = min(left, v.Inherited) {
		if v, err = pollAgain(ctx, cell, v); err != nil {
			return v, err
		}
		p.Add(int64(left - min(left, v.Inherited)))
	}
	return v, nil
}

// pollAgain waits for flattenPoll, then returns the current state of a volume that is being flattened.
func pollAgain(ctx context.Context, cell *client.Cell, v client.VolumeInfo) (client.VolumeInfo, error) {
	select {
	case <-ctx.Done():
		return v, errs.Wrap(ctx.Err(), "wait for the flatten of %s, which continues in the background", v.Name)
	case <-time.After(flattenPoll):
	}
	now, err := sameVolume(ctx, cell, v)
	if err == nil && !now.Flattening && now.Origin != "" && (now.Inherited > 0 || now.MapRoot == 0) {
		err = errs.New(errs.Conflict, "flatten volume "+v.Name, "another command has stopped it, or rolled the volume back").WithHint("run this command again")
	}
	return now, err
}

// sameVolume fetches a volume's current description. It fails if the name now belongs to a different volume.
func sameVolume(ctx context.Context, cell *client.Cell, v client.VolumeInfo) (client.VolumeInfo, error) {
	now, err := cell.Volume(ctx, v.Name)
	if err == nil && now.ID != v.ID && !slices.Contains(now.FormerIDs, v.ID) {
		err = errs.New(errs.NotFound, "wait for volume "+v.Name, "it was removed, and a new volume has its name")
	}
	return now, err
}

// toCopyText returns what a flatten has left to do.
func toCopyText(v client.VolumeInfo) string {
	if v.Inherited == 0 {
		return "the amount to copy is not known yet"
	}
	return layout.SizeText(v.Inherited) + " to copy"
}

func flattenText(w io.Writer, v client.VolumeInfo, stopped bool) {
	switch {
	case stopped && v.Origin != "" && v.MapRoot == 0:
		fmt.Fprintf(w, "%s is still a clone of %s\n", v.Name, v.Origin)
	case stopped && v.Origin != "":
		fmt.Fprintf(w, "%s is still a clone of %s, and shares %s with it\n", v.Name, v.Origin, layout.SizeText(v.Inherited))
	case v.Flattening:
		fmt.Fprintf(w, "%s is being flattened: %s\n\nprogress:  strake volume show %s\n", v.Name, toCopyText(v), v.Name)
	case v.Origin != "":
		fmt.Fprintf(w, "%s no longer shares data with %s; its older snapshots still do\n", v.Name, v.Origin)
	default:
		fmt.Fprintf(w, "%s does not depend on another volume\n", v.Name)
	}
}
