package qoscmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/activity"
	"strake/ctl/cli"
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

// home moves the cursor to the top left of the terminal and clears the screen.
const home = "\x1b[H\x1b[J"

// top shows views until ctx ends.
func (a *app) top(ctx context.Context, cell *client.Cell, interval time.Duration, rounds int) error {
	before, err := activity.TakeSample(ctx, cell)
	if err != nil {
		return err
	}
	for n := 0; rounds == 0 || n < rounds; n++ {
		select {
		case <-ctx.Done():
			return nil // the user stopped the command
		case <-time.After(interval):
		}
		now, err := activity.TakeSample(ctx, cell)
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
			ratesTables(w, r)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// ratesTables writes the rates as tables.
func ratesTables(w io.Writer, r *activity.Rates) {
	mib := func(v float64) string { return fmt.Sprintf("%.1f", v/(1<<20)) }
	us := func(v float64) string { return fmt.Sprintf("%.0f", v) }
	var rows [][]string
	for _, c := range r.Classes {
		rows = append(rows, []string{c.Class, mib(c.ReadBytes), mib(c.WroteBytes), us(c.Ops), us(c.QueueP50), us(c.QueueP99), us(c.QueueP999), us(c.ServiceP50), us(c.ServiceP99), us(c.ServiceP999),
			fmt.Sprintf("%.0f%%", 100*c.DeviceTime), fmt.Sprintf("%.0f%%", 100*c.Throttled), fmt.Sprint(c.Waiting), RateText(client.Rate{Bytes: c.Reserved})})
	}
	cli.Table(w, []string{"CLASS", "READ MiB/s", "WRITE MiB/s", "OPS/s", "QUEUE p50 us", "p99", "p99.9", "DEVICE p50 us", "p99", "p99.9", "DEVICE TIME", "THROTTLED", "WAITING", "RESERVED"}, rows)
	if r.Calibrating > 0 {
		fmt.Fprintln(w, calibratingText(r))
	}
	rows = nil
	for _, s := range r.Servers {
		network := mib(s.Network)
		if s.Link > 0 {
			network += fmt.Sprintf(" (%.0f%%)", 100*s.Network/float64(s.Link))
		}
		rows = append(rows, []string{fmt.Sprint(s.Server), s.State, mib(s.ReadMiB), mib(s.WriteMiB), us(s.Ops), network, fmt.Sprintf("%d/%d", s.Running, s.Width),
			fmt.Sprint(s.Waiting), fmt.Sprintf("%.2f%%", 100*s.GC), us(s.RoundTrip), s.Error})
	}
	fmt.Fprintln(w)
	cli.Table(w, []string{"SERVER", "STATE", "READ MiB/s", "WRITE MiB/s", "OPS/s", "NETWORK MiB/s", "IN FLIGHT", "WAITING", "GC PAUSES", "ROUND TRIP us", ""}, rows)
	rows = nil
	for _, v := range r.Volumes[:min(len(r.Volumes), shownVolumes)] {
		rows = append(rows, []string{cmp.Or(v.Name, fmt.Sprintf("volume %d", v.Volume)), mib(v.ReadBytes), mib(v.WroteBytes), us(v.Ops), us(v.P50), us(v.P99), us(v.P999)})
	}
	fmt.Fprintln(w)
	cli.Table(w, []string{"VOLUME", "READ MiB/s", "WRITE MiB/s", "OPS/s", "REQUEST p50 us", "p99", "p99.9"}, rows)
}

func calibratingText(r *activity.Rates) string {
	return fmt.Sprintf("devices are being calibrated, which takes %.0f%% of their time", 100*r.Calibrating)
}

// shownVolumes is how many of the busiest volumes are shown.
const shownVolumes = 12
