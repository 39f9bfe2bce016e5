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
	// leastConnections is the fewest connections that a server must be able to accept.
	leastConnections = 32
	// mostConnections is the default limit of data connections.
	mostConnections = 16384
)

// fileBudget divides the open-file limit, so that connections cannot take the
// descriptors that the devices need.
type fileBudget struct {
	device        int // descriptors of each device
	data, control int // accepted connections
}

// divideFiles gives half of what exceeds the minimum to the devices, and the rest to connections.
// A device takes less if its drive is small.
func divideFiles(limit, devices int) (fileBudget, error) {
	least := ownFiles + leastConnections + devices*store.LeastFiles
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

// ampleFiles returns the lowest limit at which devices keep the default number of files open.
func ampleFiles(devices int) int {
	return ownFiles + leastConnections + devices*(2*store.MostFiles-store.LeastFiles)
}

// budgetFiles fits the server into its open-file limit.
func (c *Config) budgetFiles() (err error) {
	if c.OpenFiles == 0 {
		var limit unix.Rlimit
		if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
			return errs.Wrap(err, "read the open-file limit")
		}
		c.OpenFiles = int(min(limit.Cur, math.MaxInt32))
	}
	if c.files, err = divideFiles(c.OpenFiles, len(c.Devices)); err != nil {
		return err
	}
	c.Limits.Connections = min(cmp.Or(c.Limits.Connections, mostConnections), c.files.data)
	if c.files.device < store.MostFiles {
		c.Logger.Warn("low open-file limit: keeping fewer files and connections open", "limit", c.OpenFiles,
			"recommended", ampleFiles(len(c.Devices)), "connections", c.Limits.Connections)
	}
	return nil
}
