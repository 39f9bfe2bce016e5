package status

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/layout"
	"strake/meta/consensus/consensustest"
	"strake/meta/fleet"
	"strake/meta/leader"
	"strake/meta/state"
)

const (
	largeServers = 40
	largeDevices = largeServers * state.MaxServerDevices
)

// largeCell returns the Reporter of a cell with thousands of devices, and a volume.
func largeCell(t *testing.T) (*Reporter, state.Volume) {
	l := leader.New(consensustest.New(t, 0), leader.Config{Timing: leader.Timing{ServerSilence: time.Hour}})
	for s := range byte(largeServers) {
		c := state.RegisterServer{UUID: layout.UUID{1, s}, Domain: fmt.Sprint("zone/rack/host", s)}
		for d := range byte(state.MaxServerDevices) {
			c.Devices = append(c.Devices, state.DeviceReport{UUID: layout.UUID{2, s, d}, Total: 1 << 30, Incarnation: 1})
		}
		if err := l.Store.Do(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		l.Alive.Report(layout.ServerID(s+1), nil)
	}
	r, err := l.Store.Propose(t.Context(), state.CreateVolume{ID: 1, Name: "v", SizeBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	v, _ := l.Store.View().Volume(r.Volume)
	return New(l), v
}

// Every writer looks its volume up every few seconds, and a job may create thousands.
func TestCallsAboutOneVolumeDoNotCopyAllDevices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rp, v := largeCell(t)
		for name, call := range map[string]func(){
			"look up": func() { rp.Volume(rp.Store.View(), &v, false) },
			"create":  func() { rp.Warnings(v.ID) },
		} {
			const calls = 100
			var before, after runtime.MemStats
			call()
			runtime.ReadMemStats(&before)
			for range calls {
				call()
			}
			runtime.ReadMemStats(&after)
			if bytes := (after.TotalAlloc - before.TotalAlloc) / calls; bytes > 8*largeDevices {
				t.Errorf("%s allocates %d bytes in a cell of %d devices", name, bytes, largeDevices)
			}
		}
	})
}

func TestALargeCellReportsItsSpaceWithinASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rp, v := largeCell(t)
		full := func() (short, warned bool) {
			return rp.Volume(rp.Store.View(), &v, false).Pressed,
				slices.ContainsFunc(rp.Warnings(v.ID), func(w string) bool { return strings.Contains(w, "no room") })
		}
		if short, warned := full(); short || warned {
			t.Fatalf("an empty cell: short of space %v, warning %v", short, warned)
		}
		for _, d := range rp.Store.View().Devices() {
			rp.Alive.Report(d.Server, []fleet.DeviceStats{{DeviceUpdate: state.DeviceUpdate{Device: d.ID, Total: d.Total, Used: d.Total}}})
		}
		time.Sleep(time.Second)
		if short, warned := full(); !short || !warned {
			t.Errorf("a full cell: short of space %v, warning %v", short, warned)
		}
	})
}
