package mclock

import "strake/internal/layout"

// A read of scattered blocks needs a device read for each. A bundle of those is one request, so that they share the
// work of being scheduled and submitted. The device's time is still charged for each of them.

const (
	// MaxBundle is the most device reads in one request.
	MaxBundle = 32
	// bulkBundleQuanta is how many quanta a bundle may cost while no class with a latency target is in use.
	bulkBundleQuanta = 4
	// bundledReadBytes is the least that a device read counts for when bundles are grouped by size.
	bundledReadBytes = MaxQuantum / MaxBundle
)

// BundleReads returns the most device reads that one request should have now. Beside a class with a latency target,
// a bundle keeps the device no longer than a quantum does. A disk that must seek therefore gets no bundles.
func (c *Core) BundleReads() int {
	budget := c.costs.of(false, c.Quantum(false))
	if !c.hasTarget {
		budget *= bulkBundleQuanta
	}
	return min(max(int(budget/c.costs.of(false, layout.BlockSize)), 1), MaxBundle)
}

// deviceOps returns how many operations the device does for a request.
func (r *Request) deviceOps() int { return max(r.Reads, 1) }
