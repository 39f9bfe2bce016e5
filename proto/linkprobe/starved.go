package linkprobe

import (
	"time"

	"strake/internal/iotimeout"
)

// maxLag is how far a process's timers may fall behind during a probe.
const maxLag = Timeout / 8

// Starved calls probe, and reports whether the process was paused or short of CPU time meanwhile.
// A timeout then says nothing about the network.
func Starved(probe func()) bool {
	began := time.Now()
	running := iotimeout.Watch(Timeout*3/2, nil)
	defer running.Stop()
	probe()
	return time.Since(began)-running.Elapsed() > maxLag
}
