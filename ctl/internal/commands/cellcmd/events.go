package cellcmd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/internal/commands/cli"
)

const (
	// eventsPage is how many events one call asks for.
	eventsPage = 500
	// eventsPause is how often --follow asks for new ones.
	eventsPause = time.Second
)

func (a *app) eventsCommand() *cobra.Command {
	var most int
	var follow bool
	c := &cobra.Command{
		Use: "events", Short: "show recent events in the cell", Args: cli.ExactArgs(0),
		Long: `Show recent events in the cell. The metadata servers keep a few thousand; events from before
a restart are available only as far back as the Raft log goes. With --follow, new events are
printed until the command is stopped, one per line with -o json.`,
		Example: "  strake events\n  strake events --follow -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if most < 1 || most > eventsPage {
				return cli.Usagef("--most %d: must be from 1 to %d", most, eventsPage)
			}
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				list, err := cell.Events(ctx, 0, most)
				if err != nil {
					return err
				}
				if follow {
					return a.followEvents(ctx, cell, list)
				}
				return a.Print(map[string]any{"events": cli.OrEmpty(list)}, func(w io.Writer) { eventLines(w, list) })
			})
		},
	}
	c.Flags().IntVar(&most, "most", 50, "number of recent events to show")
	c.Flags().BoolVar(&follow, "follow", false, "keep printing new events")
	return c
}

// followEvents prints new events until ctx ends, which is not an error.
func (a *app) followEvents(ctx context.Context, cell *client.Cell, list []client.Event) error {
	last := uint64(0)
	for {
		for _, e := range list {
			last = e.ID
			if !a.JSON() {
				eventLines(a.Out, []client.Event{e})
			} else if err := json.NewEncoder(a.Out).Encode(e); err != nil {
				return err
			}
		}
		if a.OutputErr() != nil {
			return a.OutputErr()
		}
		t := time.NewTimer(eventsPause)
		select {
		case <-ctx.Done():
			t.Stop()
			return nil
		case <-t.C:
		}
		var err error
		if list, err = cell.Events(ctx, last, eventsPage); err != nil && ctx.Err() == nil {
			return err
		}
	}
}

func eventLines(w io.Writer, list []client.Event) {
	for _, e := range list {
		fmt.Fprintf(w, "%s  %-22s %s\n", e.At.Local().Format(time.DateTime), e.Name, e.Text)
	}
	if len(list) == 0 {
		fmt.Fprintln(w, "no events recorded")
	}
}
