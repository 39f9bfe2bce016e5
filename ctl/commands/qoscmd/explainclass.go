package qoscmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/activity"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/qos"
)

// reason is one cause of a class's latency, with supporting numbers.
type reason struct {
	What  string `json:"what"` // queue, device, gate, throttled, refused, server, network, collector, lease, objective, slowed
	Where string `json:"where,omitempty"`
	Text  string `json:"text"`
	rank  float64
}

// Explanation says where a class's time goes.
type Explanation struct {
	Class   activity.ClassRate `json:"class"`
	Reasons []reason           `json:"reasons"` // the worst first
}

func (a *app) explainClass() *cobra.Command {
	var window time.Duration
	c := &cobra.Command{
		Use: "class NAME", Short: "break down a class's latency: queue, device, server, network, lease", Args: cli.ExactArgs(1),
		Example: "  strake explain class inference\n  strake explain class training --window 10s -o json",
		RunE: func(cmd *cobra.Command, args []string) error {
			if window < 100*time.Millisecond {
				return cli.Usagef("--window %v: must be at least 100ms", window)
			}
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				class, err := cell.Class(ctx, args[0])
				if err != nil {
					return err
				}
				before, err := activity.TakeSample(ctx, cell)
				if err != nil {
					return err
				}
				select {
				case <-ctx.Done():
					return errs.As(ctx.Err(), errs.KindOf(ctx.Err()), "explain class %s", args[0])
				case <-time.After(window):
				}
				now, err := activity.TakeSample(ctx, cell)
				if err != nil {
					return err
				}
				e := explain(class, now.Since(before))
				volumes, err := leased(ctx, cell, class.Name)
				if err != nil {
					return err
				}
				e.enforcements(now.Objectives())
				e.leases(volumes)
				return a.Print(e, func(w io.Writer) { e.text(w) })
			})
		},
	}
	c.Flags().DurationVar(&window, "window", 2*time.Second, "sampling duration")
	return c
}

const (
	// slowDevice is the ratio to the median device's latency above which a device is reported.
	slowDevice = 2
	// busyFraction is the fraction of time above which a garbage collector, a limit or a calibration is
	// reported.
	busyFraction = 0.05
	busyLink     = 0.8
	slowReply    = 20 * time.Millisecond
)

// explain finds the causes of a class's latency.
func explain(class client.Class, r *activity.Rates) Explanation {
	e := Explanation{Class: activity.ClassRate{Class: class.Name, Number: class.Number}, Reasons: []reason{}}
	for _, c := range r.Classes {
		if c.Number == class.Number {
			e.Class = c
		}
	}
	add := func(rank float64, what, where, format string, args ...any) {
		e.Reasons = append(e.Reasons, reason{what, where, fmt.Sprintf(format, args...), rank})
	}
	c := e.Class
	if c.Ops == 0 && c.Waiting == 0 {
		add(0, "idle", "", "it had no I/O in %.1f s", r.Seconds)
	}
	if c.QueueP99 > c.ServiceP99 {
		add(c.QueueP99, "queue", "", "its requests spend longer in the queue (p99 %.0f us) than at the device (p99 %.0f us); other classes use %.0f%% of device time",
			c.QueueP99, c.ServiceP99, 100*others(class.Number, r))
	} else if c.ServiceP99 > 0 {
		add(c.ServiceP99, "device", "", "most of its time is at the devices: p99 %.0f us, after %.0f us in the queue", c.ServiceP99, c.QueueP99)
	}
	if c.Throttled > busyFraction && class.Limit == (client.Rate{}) {
		add(1e6*c.Throttled, "throttled", "", "a tenant's limit or another class's objective throttled it %.0f%% of the time", 100*c.Throttled)
	} else if c.Throttled > busyFraction {
		add(1e6*c.Throttled, "throttled", "", "its limit (%s) throttled it %.0f%% of the time", RateText(class.Limit), 100*c.Throttled)
	}
	if c.GateMean > max(c.QueueP99, c.ServiceP99) {
		add(c.GateMean, "gate", "", "%.1f of its writes per second waited %.0f us on average before their payload was read: the tenant's write "+
			"buffer for this class is full, waiting for the devices", c.Gated, c.GateMean)
	}
	if c.Refused > 0 {
		add(1e5, "refused", "", "%.1f requests per second were rejected: deadline exceeded or queue full", c.Refused)
	}
	if r.Calibrating > busyFraction {
		add(c.QueueP99, "device", "", "%s", calibratingText(r))
	}
	e.slowDevices(class.Number, r)
	e.servers(r)
	e.sort()
	return e
}

func (e *Explanation) sort() {
	slices.SortStableFunc(e.Reasons, func(a, b reason) int { return int(min(max(b.rank-a.rank, -1), 1)) })
}

// enforcements adds the objectives for which the class is slowed, and the cost of enforcing its own.
func (e *Explanation) enforcements(list []activity.Attainment) {
	for _, objective := range list {
		en := objective.Enforcement
		if en == nil {
			continue
		}
		if en.Class == e.Class.Class {
			for _, note := range objective.EnforcementNotes() {
				e.Reasons = append(e.Reasons, reason{What: "objective", Text: note})
			}
		}
		for _, s := range en.Slowed {
			if s.Class == e.Class.Class {
				e.Reasons = append(e.Reasons, reason{What: "slowed", Text: activity.SlowdownText(s, en.Class), rank: 5e6})
			}
		}
	}
}

// maxLeased bounds the number of volumes that are asked what their writer is waiting for.
const maxLeased = 64

// leased returns explanations for the volumes of a class that have a writer or a limit, or cannot be opened.
func leased(ctx context.Context, cell *client.Cell, class string) (list []client.Explanation, err error) {
	volumes, err := cell.Volumes(ctx, "", false)
	for _, v := range volumes {
		if v.Class != class || v.State == "idle" && v.Limit == (client.Rate{}) || v.State == "lost" || v.State == "removed" || len(list) == maxLeased {
			continue
		}
		one, err := cell.ExplainVolume(ctx, v.Name)
		if errs.KindOf(err) == errs.NotFound {
			continue // removed meanwhile
		}
		if err != nil {
			return nil, err
		}
		list = append(list, one)
	}
	return list, err
}

// leases adds the volumes of the class whose lease is moving to a new writer, and those whose writer is
// blocked.
func (e *Explanation) leases(volumes []client.Explanation) {
	add := func(rank float64, what, volume, format string, args ...any) {
		e.Reasons = append(e.Reasons, reason{what, "volume " + volume, fmt.Sprintf(format, args...), rank})
	}
	for _, v := range volumes {
		switch name, b := v.Volume.Name, v.Blocked; {
		case v.Volume.State == "undecided":
			add(1e8, "lease", name, "it cannot be opened until its last writer's log is recovered: %s", v.Volume.Undecided)
		case v.Volume.State == "recovering":
			add(1e6, "lease", name, "its new lease holder, %s, is recovering the previous writer's log", cmp.Or(v.Volume.Holder, "unknown"))
		case b != nil && b.Server != 0:
			add(1e3*float64(b.Ms), "server", name, "its writer %s has waited for server %d at %s for %d ms: %s", v.Volume.Holder, b.Server, b.Address, b.Ms, b.Reason)
		case b != nil:
			add(1e3*float64(b.Ms), "server", name, "its writer %s has waited for a segment to write to for %d ms: %s", v.Volume.Holder, b.Ms, b.Reason)
		case v.Volume.Limit != client.Rate{}:
			add(0, "throttled", name, "it is limited to %v; requests wait for that in their clients, which the figures above leave out", qos.Rate(v.Volume.Limit))
		}
	}
	e.sort()
}

// others returns the fraction of the devices' time that other classes and calibration take.
func others(number uint32, r *activity.Rates) (sum float64) {
	for _, c := range r.Classes {
		if c.Number != number {
			sum += c.DeviceTime
		}
	}
	return sum + r.Calibrating
}

// slowDevices names devices that are much slower than the median.
func (e *Explanation) slowDevices(number uint32, r *activity.Rates) {
	var times []float64
	for _, d := range r.PerDevice {
		if d.Number == number && d.Ops > 0 {
			times = append(times, d.ServiceP50)
		}
	}
	if len(times) < 3 {
		return
	}
	slices.Sort(times)
	median := times[len(times)/2]
	for _, d := range r.PerDevice {
		if d.Number == number && d.Ops > 0 && d.ServiceP50 > slowDevice*median {
			e.Reasons = append(e.Reasons, reason{"device", fmt.Sprintf("server %d, device %d", d.Server, d.Device),
				fmt.Sprintf("it takes %.0f us for requests that take the median device %.0f us", d.ServiceP50, median), d.ServiceP50})
		}
	}
}

// servers adds the servers that are down, pause for garbage collection, respond slowly or saturate their link.
func (e *Explanation) servers(r *activity.Rates) {
	for _, s := range r.Servers {
		where := fmt.Sprintf("server %d", s.Server)
		add := func(rank float64, what, format string, args ...any) {
			e.Reasons = append(e.Reasons, reason{what, where, fmt.Sprintf(format, args...), rank})
		}
		switch {
		case s.Error != "":
			add(1e7, "server", "it does not answer (%s): reads of its shards are decoded from the others", s.Error)
			continue
		case s.State != "up":
			add(1e7, "server", "it is %s: reads of its shards are decoded from the others", s.State)
		}
		if s.GC > busyFraction {
			add(1e6*s.GC, "collector", "its garbage collector paused it %.1f%% of the time", 100*s.GC)
		}
		if s.RoundTrip > float64(slowReply.Microseconds()) {
			add(s.RoundTrip, "network", "its round-trip time is %.0f us", s.RoundTrip)
		}
		if s.Link > 0 && s.Network > busyLink*float64(s.Link) {
			add(1e6, "network", "its link is %.0f%% utilized", 100*s.Network/float64(s.Link))
		}
	}
}

func (e *Explanation) text(w io.Writer) {
	c := e.Class
	fmt.Fprintf(w, "class %s: %.0f ops/s, %.1f MiB/s read, %.1f MiB/s written, %d waiting\n\n", c.Class, c.Ops, c.ReadBytes/(1<<20), c.WroteBytes/(1<<20), c.Waiting)
	for _, r := range e.Reasons {
		where := ""
		if r.Where != "" {
			where = r.Where + ": "
		}
		fmt.Fprintf(w, "  %-10s %s%s\n", r.What, where, r.Text)
	}
}
