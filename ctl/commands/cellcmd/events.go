package cellcmd

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/logfilter"
)

// eventsPage is how many events one call asks for.
const eventsPage = 500

func (a *app) eventsCommand() *cobra.Command {
	var most int
	var follow bool
	var flags cli.LogFilter
	c := &cobra.Command{
		Use: "events", Short: "show recent events in the cell", Args: cli.ExactArgs(0),
		Long: `Show recent events in the cell. The metadata servers keep a few thousand; events from before
a restart are available only as far back as the Raft log goes. With --follow, new events are
printed until the command is stopped, one per line with -o json. An event has a user only if the
current leader served that call; strake audit keeps the lasting record.`,
		Example: "  strake events\n  strake events --since 2h --volume train\n  strake events --follow -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if most < 1 || most > eventsPage {
				return cli.Usagef("--most %d: must be from 1 to %d", most, eventsPage)
			}
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				filter, err := flags.In(cell, "")
				if err != nil {
					return err
				}
				reader := &eventReader{cell: cell, filter: filter, last: 1}
				list, err := reader.next(ctx)
				if err != nil {
					return err
				}
				if len(list) == 0 {
					flags.HintAtTenant(ctx, a.App, cell, filter)
				}
				list = list[max(0, len(list)-most):]
				if follow {
					return cli.Follow(ctx, a.App, list, func(e client.Event) { eventLines(a.Out, []client.Event{e}) },
						func([]client.Event) ([]client.Event, error) { return reader.next(ctx) })
				}
				return a.Print(map[string]any{"events": cli.OrEmpty(list)}, func(w io.Writer) { eventLines(w, list) })
			})
		},
	}
	c.Flags().IntVar(&most, "most", 50, "number of recent events to show")
	c.Flags().BoolVar(&follow, "follow", false, "keep printing new events")
	flags.Add(c)
	return c
}

// eventReader reads the events that a filter selects.
type eventReader struct {
	cell   *client.Cell
	filter logfilter.Filter
	last   uint64 // the ID of the last event that was read
}

// next returns the events that are new since the last call.
func (r *eventReader) next(ctx context.Context) (list []client.Event, _ error) {
	for {
		page, err := r.cell.Events(ctx, r.last, eventsPage)
		for _, e := range page {
			r.last = e.ID
			if r.filter.Matches(e.At, e.User, e.Volume) {
				list = append(list, e)
			}
		}
		if len(page) < eventsPage {
			return list, err
		}
	}
}

func eventLines(w io.Writer, list []client.Event) {
	for _, e := range list {
		fmt.Fprintf(w, "%s  %-22s %s\n", e.At.Local().Format(time.DateTime), e.Name, strings.TrimSuffix(e.Text+", by "+e.User, ", by "))
	}
	if len(list) == 0 {
		fmt.Fprintln(w, "no events recorded")
	}
}
