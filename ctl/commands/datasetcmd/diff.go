package datasetcmd

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/dataset"
	"strake/ctl/cli"
)

// change is a dataset.Change as JSON.
type change struct {
	Name   string `json:"name"`
	Change string `json:"change"` // added, removed, changed
	Old    *entry `json:"old,omitempty"`
	New    *entry `json:"new,omitempty"`
}

func changeOf(c dataset.Change) change {
	out := change{Name: cmp.Or(c.Old, c.New).Name, Change: "changed"}
	if c.Old == nil {
		out.Change = "added"
	} else {
		out.Old = new(entryOf(*c.Old))
	}
	if c.New == nil {
		out.Change = "removed"
	} else {
		out.New = new(entryOf(*c.New))
	}
	return out
}

func (a *app) diffCommand() *cobra.Command {
	return &cobra.Command{
		Use: "diff OLD NEW", Short: "list the files that differ between two versions", Args: cli.ExactArgs(2),
		Long: `List the files that were added, removed or changed between two versions, and then the symbolic
links. The versions may belong to different datasets. Modes, times and directories are not compared.

Data that the versions share is not read. Other files of equal size are compared byte by byte.
The exit code is 0 whether or not the versions differ.`,
		Example: "  strake dataset diff imagenet@v1 imagenet@v2\n  strake dataset diff imagenet@v1 imagenet-clean@v1 -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			from, err := wholeName(args[0])
			if err != nil {
				return err
			}
			to, err := wholeName(args[1])
			if err != nil {
				return err
			}
			volume, _, _ := strings.Cut(from, "@")
			return a.WithVolume(cmd.Context(), "compare datasets", volume, func(ctx context.Context, cell *client.Cell) error {
				return a.diff(ctx, cell, from, to)
			})
		},
	}
}

// diff prints changes as they are found, because there may be too many to hold in memory.
func (a *app) diff(ctx context.Context, cell *client.Cell, from, to string) error {
	const opening = `{"changes": [` // Written only with the first change, so that an early error prints nothing.
	w := bufio.NewWriterSize(a.Out, 64<<10)
	defer w.Flush() // Main reports a failed write
	counts, separator := map[string]int64{}, opening
	bar := a.NewProgress("comparing", 0)
	err := dataset.Diff(ctx, cell, from, to, dataset.DiffOptions{Progress: bar.Add}, func(found dataset.Change) (err error) {
		c := changeOf(found)
		counts[c.Change]++
		if a.JSON() {
			line, _ := json.Marshal(c) // it fails only for a year beyond 9999
			_, err = fmt.Fprintf(w, "%s\n  %s", separator, line)
			separator = ","
		} else {
			_, err = fmt.Fprintf(w, "%-7s  %s\n", c.Change, printable(c.Name))
		}
		if err != nil {
			return a.OutputErr()
		}
		return nil
	})
	bar.Finish()
	if err != nil {
		return err
	}
	added, removed, changed := counts["added"], counts["removed"], counts["changed"]
	switch {
	case a.JSON():
		if len(counts) == 0 {
			w.WriteString(opening)
		}
		fmt.Fprintf(w, "\n], \"added\": %d, \"removed\": %d, \"changed\": %d}\n", added, removed, changed)
	case len(counts) == 0:
		fmt.Fprintf(a.Err, "%s and %s hold the same files\n", from, to)
	default:
		w.Flush()
		fmt.Fprintf(a.Err, "%d added, %d removed, %d changed\n", added, removed, changed)
	}
	return nil
}
