package scaleout

import (
	"fmt"
	"testing"
	"testing/synctest"

	"strake/ctl/capacity"
	"strake/e2e/hardware"
	"strake/internal/layout"
	"strake/internal/skiptest"
	"strake/meta/placement"
	"strake/meta/repair/reconcile"
)

// planned describes the hardware as `strake plan` does.
func (m machines) planned() capacity.Cell {
	return capacity.Cell{Servers: m.servers, Devices: 1, Geometry: layout.Geometry{K: dataShards, M: parityShards},
		ReadRate: float64(m.drive.Read), WriteRate: float64(m.drive.Write), LinkRate: float64(m.serverLink)}
}

// planTolerance is the factor by which the rig may differ from an estimate. The streams here are
// short, so their start weighs more than the estimates assume, and placement is random.
const planTolerance = 1.5

func checkEstimate(t *testing.T, what string, got hardware.Rate, estimate float64) {
	t.Helper()
	ratio := float64(got) / estimate
	t.Logf("%s: %.2f GB/s, which is %.2f of the estimate", what, got/hardware.GB, ratio)
	if ratio > planTolerance || ratio < 1/planTolerance {
		t.Errorf("%s: want the estimate within a factor of %v", what, planTolerance)
	}
}

// Six servers take one segment at a time, and twelve are the fewest on which a writer widens.
func TestPlanAgreesWithTheRigOnStreams(t *testing.T) {
	for servers, size := range map[int]int64{6: 128 * mib, 12: 640 * mib} {
		t.Run(fmt.Sprint(servers, "-servers"), func(t *testing.T) {
			if servers > 6 {
				skiptest.Long(t, "moves 4 GiB")
			}
			synctest.Test(t, func(t *testing.T) {
				m := datacenter(servers)
				// With slower drives, two nodes are a crowd.
				m.drive.Read /= 4
				plan := m.planned().Streams(capacity.Nodes{Count: 2, LinkRate: float64(m.nodeLink)})
				r := startRig(t, m)
				checkEstimate(t, "one writer", r.write("a", size).rate, plan.OneWriter.Rate)
				checkEstimate(t, "one reader", r.read(deep, size, "a").rate, plan.OneReader.Rate)
				checkEstimate(t, "the same file", r.read(deep, size, "a", "a").rate, plan.SameFile.Rate)
				r.write("b", size)
				checkEstimate(t, "a file each", r.read(deep, size, "a", "b").rate, plan.OwnFiles.Rate)
			})
		})
	}
}

// The share of the drives that a rebuild gets is an input of the estimate. The one here is fitted to the rig, where
// readers run beside the rebuild. The test shows that the same share holds for different numbers of drives.
func TestPlanAgreesWithTheRigOnRebuilds(t *testing.T) {
	const share = 0.45
	skiptest.Long(t, "rebuilds two cells")
	for _, c := range []rebuildCase{{servers: 4, drives: 1, shards: 64}, {servers: 4, drives: 4, shards: 96}} {
		cell, limits := datacenter(c.servers+1).planned(), reconcile.DefaultLimits()
		cell.Devices, cell.Geometry, cell.LinkRate = c.drives, layout.Geometry{K: 2, M: 2}, float64(400*hardware.Gbit)
		cell.DeviceBytes, cell.Fill, cell.RebuildShare = 1e12, 1, share
		cell.Scatter, cell.Rebuilds, cell.RebuildsPerDevice = placement.ScatterFor(cell.Servers*c.drives), limits.Rebuild, limits.PerTarget
		plan, _ := cell.RebuildServer()
		checkEstimate(t, fmt.Sprintf("%+v", c), c.run(t).rate, float64(c.drives)*cell.DeviceBytes/plan.Seconds)
	}
}
