package reconcile

import "strake/internal/layout"

// This file limits the rebuilds in flight at each device and server. The leader's planner
// applies the limits, and its timeouts and `strake plan` assume them.
//
// All limits are multiples of the number of rebuilds that may write to one device. A server's rate thus grows with its
// devices, and no device gets more work than it would as a server's only device.

const (
	// serverFactor bounds the rebuilds of a server with many devices, and so their memory and CPU time.
	serverFactor = 8
	// SourceFactor bounds the rebuilds that may read from one device. A lost device's data lies on few
	// others, and reads from all of a cell's targets would time out in their queues.
	SourceFactor = 8
)

// SlotsOfServer returns how many rebuilds a server may run.
func SlotsOfServer(perDevice, devices int) int { return perDevice * min(devices, serverFactor) }

// slotClaim names what one rebuild uses.
type slotClaim struct {
	Server  layout.ServerID
	Target  layout.DeviceID
	Sources []layout.DeviceID
}

// slotTable counts rebuilds in flight. It is not safe for concurrent use.
type slotTable struct {
	perDevice        int
	total            int
	servers          map[layout.ServerID]int
	targets, sources map[layout.DeviceID]int
}

// newSlotTable returns an empty table, in which perDevice rebuilds may write to a device.
func newSlotTable(perDevice int) *slotTable {
	return &slotTable{perDevice: perDevice, servers: map[layout.ServerID]int{}, targets: map[layout.DeviceID]int{}, sources: map[layout.DeviceID]int{}}
}

// Fits reports whether another rebuild would stay within all limits.
func (t *slotTable) Fits(c slotClaim) bool {
	for _, id := range c.Sources {
		if t.sources[id] >= t.perDevice*SourceFactor {
			return false
		}
	}
	return t.targets[c.Target] < t.perDevice && t.servers[c.Server] < t.perDevice*serverFactor
}

// Add counts a rebuild that starts.
func (t *slotTable) Add(c slotClaim) { t.count(c, 1) }

// Remove counts a rebuild that has ended.
func (t *slotTable) Remove(c slotClaim) { t.count(c, -1) }

func (t *slotTable) count(c slotClaim, n int) {
	t.total += n
	t.servers[c.Server] += n
	t.targets[c.Target] += n
	for _, id := range c.Sources {
		t.sources[id] += n
	}
}

// Total returns the number of rebuilds.
func (t *slotTable) Total() int { return t.total }

// At returns the number of rebuilds that a server runs.
func (t *slotTable) At(id layout.ServerID) int { return t.servers[id] }
