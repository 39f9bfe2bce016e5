package qoscmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/internal/cli"
)

func (a *app) topCommand() *cobra.Command {
	var interval time.Duration
	var rounds int
	c := &cobra.Command{
		Use: "top", Short: "show live activity of classes, servers and volumes", Args: cli.ExactArgs(0),
		Long: `Show the activity of each class, server and volume at intervals: rates, queue time, device
time, and each class's share of device time. On a terminal the view refreshes in place;
otherwise, and with -o json, samples are printed one after another.
Rates are measured at the chunk servers, so they include parity and hits in the read cache.
Queue and device times leave those hits out. Network rates exclude loopback.`,
		Example: "  strake top\n  strake top --interval 5s --rounds 1 -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if interval < 100*time.Millisecond || rounds < 0 {
				return cli.Usagef("--interval %v --rounds %d: the interval must be at least 100ms, and rounds 0 (unlimited) or more", interval, rounds)
			}
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error { return a.top(ctx, cell, interval, rounds) })
		},
	}
	c.Flags().DurationVar(&interval, "interval", time.Second, "time between samples")
	c.Flags().IntVar(&rounds, "rounds", 0, "number of samples to show; 0: until Ctrl-C")
	return c
}

// home puts the cursor at a terminal's begin and clears what is below.
const home = "\x1b[H\x1b[J"

// top shows views until ctx ends.
func (a *app) top(ctx context.Context, cell *client.Cell, interval time.Duration, rounds int) error {
	before, err := TakeSample(ctx, cell)
	if err != nil {
		return err
	}
	for n := 0; rounds == 0 || n < rounds; n++ {
		select {
		case <-ctx.Done():
			return nil // the user has seen enough
		case <-time.After(interval):
		}
		now, err := TakeSample(ctx, cell)
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return err
		}
		r := now.Since(before)
		before = now
		err = a.Print(r, func(w io.Writer) {
			if a.OnTerminal() {
				fmt.Fprint(w, home)
			}
			fmt.Fprintf(w, "%s, over %.1f s\n\n", time.Now().Format("15:04:05"), r.Seconds)
			r.text(w)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
