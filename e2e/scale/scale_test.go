package scale

import (
	"flag"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"text/tabwriter"
	"time"

	"strake/ctl/capacity"
	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/repair/reconcile"
)

var (
	flagServers  = flag.Int("servers", 0, "simulate this many servers, and check the targets that depend on the machine too")
	flagUntimed  = flag.Bool("untimed", false, "with -servers, leave out the targets that depend on the machine")
	flagSegments = flag.Int("segments", 0, "segments of the cell (default: 4 Mi for 1,000 servers)")
	flagTenants  = flag.Int("tenants", 2, "tenants that have a reservation, and load on every device")
)

// The simulated hardware. Rates are in bytes per second.
const (
	devicesPerServer = 12
	racks            = 40
	readRate         = 6e9
	writeRate        = 3e9
	linkRate         = 200e9 / 8
	rebuildShare     = 0.1
	shardLength      = 256 << 20
	fill             = 0.7
)

var geometry = layout.Geometry{K: 8, M: 3}

// size is the size of a simulated cell.
type size struct {
	servers, clients, segments int
	timed                      bool // CPU time is checked
}

func chosenSize() size {
	switch n := *flagServers; {
	case n > 0 && *flagSegments > 0:
		return size{n, 10 * n, *flagSegments, !*flagUntimed}
	case n > 0:
		return size{n, 10 * n, n * (4 << 20) / 1000, !*flagUntimed}
	case testing.Short():
		return size{44, 40, 2400, false}
	}
	return size{44, 100, 4800, false}
}

func (s size) devices() int { return s.servers * devicesPerServer }

// added is the number of servers by which the cell grows.
func (s size) added() int { return max(1, s.servers/racks) }

func (s size) storedBytes() float64 {
	return float64(s.segments) * float64(geometry.Shards()) * shardLength
}

// deviceBytes is the size with which the devices reach the fill.
func (s size) deviceBytes() uint64 { return uint64(s.storedBytes() / fill / float64(s.devices())) }

// model describes the cell as `strake plan` does.
func (s size) model() capacity.Cell {
	limits := reconcile.DefaultLimits()
	return capacity.Cell{Servers: s.servers, Devices: devicesPerServer, DeviceBytes: float64(s.deviceBytes()),
		ReadRate: readRate, WriteRate: writeRate, LinkRate: linkRate, Geometry: geometry, ShardLength: shardLength, Fill: fill,
		RebuildShare: rebuildShare, Scatter: placement.ScatterFor(s.devices()), Rebuilds: limits.Rebuild, RebuildsPerDevice: limits.PerTarget}
}

func TestScale(t *testing.T) {
	s, r := chosenSize(), &report{t: t}
	defer r.print()
	r.progress("%d servers x %d devices, %d clients, %d segments of %v, %s stored",
		s.servers, devicesPerServer, s.clients, s.segments, geometry, layout.SizeText(uint64(s.storedBytes())))
	c := newCell(t, s, r)
	c.restart(c.fill())
	synctest.Test(t, func(t *testing.T) {
		l := c.lead(t)
		defer l.stop()
		l.idle()
		l.clientCalls()
		l.write()
		l.loseServer()
		l.grow()
		l.drain()
	})
	if s.timed {
		c.snapshotUnderLoad()
	} else if err := c.machine.View().Check(); err != nil {
		t.Error(err)
	}
}

// report collects the figures, and fails the test for each target that is missed.
type report struct {
	t    *testing.T
	rows [][4]string
}

func (r *report) progress(format string, args ...any) {
	r.t.Helper()
	r.t.Logf("[%3.0f s of CPU] %s", processCPU().Seconds(), fmt.Sprintf(format, args...))
}

// note adds a figure that has no target.
func (r *report) note(name, format string, args ...any) {
	r.rows = append(r.rows, [4]string{name, fmt.Sprintf(format, args...)})
}

// check adds a figure with its target.
func (r *report) check(name, target string, met bool, format string, args ...any) {
	row := [4]string{name, fmt.Sprintf(format, args...), target, "met"}
	if !met {
		row[3] = "MISSED"
		r.t.Errorf("%s: %s, want %s", name, row[1], target)
	}
	r.rows = append(r.rows, row)
}

// compare checks an estimate of `strake plan` against the simulation.
func (r *report) compare(name string, estimate, simulated, factor float64) {
	ratio := estimate / simulated
	r.check(name+", `strake plan` over simulated", fmt.Sprintf("%.2f to %.2f", 1/factor, factor), ratio <= factor && ratio >= 1/factor, "%.2f", ratio)
}

func (r *report) print() {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nFIGURE\tRESULT\tTARGET\t")
	for _, row := range r.rows {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", row[0], row[1], row[2], row[3])
	}
	w.Flush()
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
