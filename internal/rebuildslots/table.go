package rebuildslots

import "strake/internal/layout"

const (
	// serverFactor bounds the rebuilds of a server with many devices, and so their memory and CPU time.
	serverFactor = 8
	// SourceFactor bounds the rebuilds that may read from one device. A lost device's data lies on few
	// others, and reads from all of a cell's targets would time out in their queues.
	SourceFactor = 8
)

// OfServer returns how many rebuilds a server may run.
func OfServer(perDevice, devices int) int { return perDevice * min(devices, serverFactor) }

// Claim names what one rebuild uses.
type Claim struct {
	Server  layout.ServerID
	Target  layout.DeviceID
	Sources []layout.DeviceID
}

// Table counts rebuilds in flight. It is not safe for concurrent use.
type Table struct {
	perDevice        int
	total            int
	servers          map[layout.ServerID]int
	targets, sources map[layout.DeviceID]int
}

// New returns an empty table, in which perDevice rebuilds may write to a device.
func New(perDevice int) *Table {
	return &Table{perDevice: perDevice, servers: map[layout.ServerID]int{}, targets: map[layout.DeviceID]int{}, sources: map[layout.DeviceID]int{}}
}

// Fits reports whether another rebuild would stay within all limits.
func (t *Table) Fits(c Claim) bool {
	for _, id := range c.Sources {
		if t.sources[id] >= t.perDevice*SourceFactor {
			return false
		}
	}
	return t.targets[c.Target] < t.perDevice && t.servers[c.Server] < t.perDevice*serverFactor
}

// Add counts a rebuild that starts.
func (t *Table) Add(c Claim) { t.count(c, 1) }

// Remove counts a rebuild that has ended.
func (t *Table) Remove(c Claim) { t.count(c, -1) }

func (t *Table) count(c Claim, n int) {
	t.total += n
	t.servers[c.Server] += n
	t.targets[c.Target] += n
	for _, id := range c.Sources {
		t.sources[id] += n
	}
}

// Total returns the number of rebuilds.
func (t *Table) Total() int { return t.total }

// At returns the number of rebuilds that a server runs.
func (t *Table) At(id layout.ServerID) int { return t.servers[id] }
