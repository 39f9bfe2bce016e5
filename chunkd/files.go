package chunkd

import (
	"cmp"
	"math"

	"golang.org/x/sys/unix"

	"strake/chunkd/store"
	"strake/internal/errs"
)

const (
	// ownFiles are the descriptors that the process needs besides devices and accepted
	// connections: standard streams, listeners, and its connections to other servers.
	ownFiles = 32
	// minConnections is the fewest connections that a server must be able to accept.
	minConnections = 32
	// A server takes one data connection for each memoryPerConnection bytes of its memory, which is
	// ten times what an idle one needs. The limit derived from memory is at least ampleConnections.
	memoryPerConnection = 128 << 10
	ampleConnections    = 16384
)

// fileBudget divides the open-file limit, so that connections cannot take the
// descriptors that the devices need.
type fileBudget struct {
	device        int // descriptors of each device
	data, control int // accepted connections
}

// divideFiles gives half of the descriptors above the minimum to the devices, and the rest to connections.
// A device takes less if its drive is small.
func divideFiles(limit, devices int) (fileBudget, error) {
	least := minFiles(devices)
	if limit < least {
		return fileBudget{}, errs.New(errs.InvalidArgument, "start chunk server", "the open-file limit is %d, and this server needs at least %d", limit, least).
			WithHint("raise it to %d or more: `ulimit -n`, or LimitNOFILE= in the systemd unit", ampleFiles(devices))
	}
	b := fileBudget{device: store.LeastFiles + (limit-least)/2/devices}
	connections := limit - ownFiles - devices*b.device
	b.control = connections / 4
	b.data = connections - b.control - connections/8 // an eighth is left for outgoing connections
	return b, nil
}

// connections returns the limit of data connections for a server with the given memory. A setting above 0
// overrides the limit derived from memory.
func (b fileBudget) connections(setting int, memory int64) int {
	byMemory := int(max(memory/memoryPerConnection, ampleConnections))
	return min(cmp.Or(max(setting, 0), byMemory), b.data)
}

// dataFiles returns how many data files a device's requests may keep open. Each takes two descriptors, and
// a third of the device's descriptors is left for the index and the log.
func (b fileBudget) dataFiles() int { return b.device / 3 }

// minFiles returns the lowest limit with which a server starts.
func minFiles(devices int) int { return ownFiles + minConnections + devices*store.LeastFiles }

// ampleFiles returns the lowest limit at which devices keep the default number of files open.
func ampleFiles(devices int) int {
	return ownFiles + minConnections + devices*(2*store.MostFiles-store.LeastFiles)
}

// budgetFiles fits the server into its open-file limit.
func (c *Config) budgetFiles() (err error) {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		return errs.Wrap(err, "read the open-file limit")
	}
	most := int(min(limit.Cur, math.MaxInt32))
	if c.OpenFiles > most {
		c.Logger.Warn("the open-files setting exceeds the process's limit: using the limit", "setting", c.OpenFiles, "limit", most,
			"hint", "raise it with `ulimit -n`, or LimitNOFILE= in the systemd unit")
		c.OpenFiles = min(c.OpenFiles, max(most, minFiles(len(c.Devices)))) // A setting that is high enough never prevents the start.
	}
	c.OpenFiles = cmp.Or(c.OpenFiles, most)
	if c.files, err = divideFiles(c.OpenFiles, len(c.Devices)); err != nil {
		return err
	}
	if c.files.device < store.MostFiles {
		c.Logger.Warn("low open-file limit: keeping fewer files and connections open", "limit", c.OpenFiles,
			"recommended", ampleFiles(len(c.Devices)), "connections", c.files.data)
	}
	return nil
}
