package scaleout

import (
	"fmt"
	"testing"
	"time"

	"strake/e2e/hardware"
)

// Hedging every request would fetch about four times the data. What remains is a probe of each server, and the
// hedges that are sent before enough servers have been silent for long enough.
func TestAStallOfAllServersDoesNotMultiplyTheReads(t *testing.T) {
	const size = 64 * mib
	for _, servers := range []int{6, 18} {
		onRig(t, fmt.Sprint(servers, " servers"), slowLinks(servers, 0), size, func(t *testing.T, r *rig) {
			r.setLinks(hardware.Gbit)
			job := reading(r.open("v"), deep, 0, size)
			for _, h := range r.Hosts {
				h.Pause(800 * time.Millisecond)
			}
			got := r.measure(size, job)
			t.Logf("%.2f times the data", got.wire)
			if got.wire > 2.5 {
				t.Error("want at most 2.5 times the data")
			}
		})
	}
}
