package cellcmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
)

func (a *app) scrubCommand() *cobra.Command {
	return cli.Group("scrub", "verify all stored data", a.scrubStart(), a.scrubStatus(), a.scrubStop())
}

func (a *app) scrubStop() *cobra.Command {
	return &cobra.Command{
		Use: "stop", Short: "stop the scrub on every device", Args: cli.ExactArgs(0), Example: "  strake scrub stop",
		Long: "Stop the cycle that runs on each device, also a scheduled one. The next begins when it is due, or with\nstrake scrub start, and continues where this one stopped.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				list, err := cell.StopScrub(ctx)
				if err == nil {
					err = a.Print(map[string]any{"devices": cli.OrEmpty(list)}, func(w io.Writer) {
						scrubText(w, list)
						mayBeRunning := slices.ContainsFunc(list, func(d client.ScrubInfo) bool { return d.Running || d.Error != "" })
						if !mayBeRunning {
							fmt.Fprintln(w, "\nno scrub is running now")
						}
					})
				}
				if i := slices.IndexFunc(list, func(d client.ScrubInfo) bool { return d.Running }); err == nil && i >= 0 {
					return errs.New(errs.Conflict, "stop the scrub", "it still runs on server %d", list[i].Server).WithHint("run the command again")
				}
				return err
			})
		},
	}
}

func (a *app) scrubStart() *cobra.Command {
	var deep bool
	c := &cobra.Command{
		Use: "start", Short: "start a scrub on every device now", Args: cli.ExactArgs(0),
		Example: "  strake scrub start\n  strake scrub start --deep",
		RunE:    func(cmd *cobra.Command, _ []string) error { return a.scrub(cmd.Context(), true, deep) },
	}
	c.Flags().BoolVar(&deep, "deep", false, "also compare data with parity, and add the block hashes that older shards lack")
	return c
}

func (a *app) scrubStatus() *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "show scrub progress, schedule and findings", Args: cli.ExactArgs(0),
		Example: "  strake scrub status\n  strake scrub status -o json",
		RunE:    func(cmd *cobra.Command, _ []string) error { return a.scrub(cmd.Context(), false, false) },
	}
}

func (a *app) scrub(ctx context.Context, start, deep bool) error {
	return a.WithCell(ctx, func(ctx context.Context, cell *client.Cell) error {
		list, err := cell.Scrub(ctx, start, deep)
		if err != nil {
			return err
		}
		text := scrubText
		if start {
			text = scrubStartText
		}
		return a.Print(map[string]any{"devices": cli.OrEmpty(list)}, func(w io.Writer) { text(w, list) })
	})
}

// scrubStartText prints on how many devices a cycle starts, and why it does not start on the others.
func scrubStartText(w io.Writer, list []client.ScrubInfo) {
	var begun, queued int
	for i := range list {
		switch d := &list[i]; {
		case d.Error != "":
			fmt.Fprintf(w, "! server %d did not answer: %s\n", d.Server, d.Error)
		case d.Failed:
			fmt.Fprintf(w, "! device %d has failed\n", d.Device)
		case d.Queued:
			queued++
		default:
			begun++
		}
	}
	if begun > 0 || queued == 0 {
		fmt.Fprintf(w, "scrub started on %s\n", layout.CountText(begun, "device", "devices"))
	}
	if queued > 0 {
		fmt.Fprintf(w, "a scrub is already running on %s: it speeds up, and the new one starts after it\n", layout.CountText(queued, "device", "devices"))
	}
	fmt.Fprintln(w, "\ncheck progress:  strake scrub status")
}

func scrubText(w io.Writer, list []client.ScrubInfo) {
	var rows [][]string
	for i := range list {
		rows = append(rows, scrubRow(&list[i]))
	}
	cli.Table(w, []string{"SERVER", "DEVICE", "STATE", "PROGRESS", "ETA", "LAST FINISHED", "NEXT DUE", "FOUND", "SKIPPED"}, rows)
	fmt.Fprintln(w, "\nSKIPPED counts since each server's start; its log says why shards were skipped.")
	for i := range list {
		for _, f := range list[i].Findings {
			mark := "!"
			if f.Outcome != "" {
				mark = f.Outcome + ":"
			}
			fmt.Fprintf(w, "\n%s shard %d/%d on device %d at %d: %s\n", mark, f.Segment, f.Shard, f.Device, f.Offset, f.Message)
		}
		if late := list[i].LateSeconds; late > 0 {
			fmt.Fprintf(w, "\n! the scrub of device %d is behind schedule: its cycle will end %v late\n", list[i].Device, time.Duration(late)*time.Second)
		}
		if list[i].Error != "" {
			fmt.Fprintf(w, "\n! server %d: %s\n", list[i].Server, list[i].Error)
		}
	}
}

func scrubRow(d *client.ScrubInfo) []string {
	number := func(n uint64) string { return strconv.FormatUint(n, 10) }
	if d.Error != "" {
		return []string{number(d.Server), "-", "no answer", "-", "-", "-", "-", "-", "-"}
	}
	state, progress, eta, next := "running", "-", "-", "-"
	switch {
	case d.Failed:
		state = "failed"
	case !d.Running:
		state, next = "idle", cli.TimeText(d.NextAt, "on demand")
	case d.TotalShards == 0:
		state = "starting"
	default:
		progress = fmt.Sprintf("%d/%d shards, %s of %s", d.Shards, d.TotalShards, layout.SizeText(d.Bytes), layout.SizeText(d.TotalBytes))
	}
	if d.Running && d.Deep {
		state += " (deep)"
	}
	if d.ETASeconds > 0 {
		eta = (time.Duration(d.ETASeconds) * time.Second).String()
	}
	if d.Queued {
		next = "after this one"
	}
	return []string{number(d.Server), number(d.Device), state, progress, eta, cli.TimeText(d.FinishedAt, "-"), next, number(d.Found), number(d.Skipped)}
}
