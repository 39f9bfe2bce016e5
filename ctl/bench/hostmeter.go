package bench

import (
	"os"
	"time"
)

// This file measures the processes of a benchmark on this machine: their processor time
// and peak memory, and how busy other processes keep the cores.

// Roles of the processes that are accounted.
const (
	RoleClient = "client"
	RoleChunkd = "chunkd"
	RoleMeta   = "meta"
)

// HostMeter accounts for the processes that take part in a run.
type HostMeter struct {
	PIDs map[string][]int // by role
}

// HostReading is a snapshot of the meters.
type HostReading struct {
	At   time.Time
	cpu  map[string]time.Duration // by role
	own  time.Duration            // all roles and this process
	busy time.Duration            // all cores
}

// Read reads the meters. A process that has exited counts as zero. Processes do not exit while a case runs.
func (m HostMeter) Read() (HostReading, error) {
	r := HostReading{cpu: map[string]time.Duration{}}
	for role, pids := range m.PIDs {
		for _, pid := range pids {
			t, _ := processTime(pid)
			r.cpu[role] += t
			r.own += t
		}
	}
	self, err := processTime(os.Getpid())
	if err != nil {
		return r, err
	}
	r.own += self
	r.At = time.Now()
	r.busy, err = machineBusy()
	return r, err
}

// Used is the processor time by role between two readings, in seconds.
func (r HostReading) Used(since HostReading) map[string]float64 {
	out := map[string]float64{}
	for role, t := range r.cpu {
		out[role] = (t - since.cpu[role]).Seconds()
	}
	return out
}

// OthersBusy returns how many cores other processes kept busy between two readings.
func (r HostReading) OthersBusy(since HostReading) float64 {
	wall := r.At.Sub(since.At).Seconds()
	return max(0, ((r.busy-since.busy)-(r.own-since.own)).Seconds()/wall)
}

// ResetPeaks resets the peak memory of every process.
func (m HostMeter) ResetPeaks() {
	for _, pids := range m.PIDs {
		for _, pid := range pids {
			resetPeak(pid)
		}
	}
}

// Peaks returns the sum and the maximum of the processes' peak memory, by role and in MiB.
func (m HostMeter) Peaks() (sum, largest map[string]float64) {
	sum, largest = map[string]float64{}, map[string]float64{}
	for role, pids := range m.PIDs {
		for _, pid := range pids {
			n, _ := peakMemory(pid)
			sum[role] += float64(n) / (1 << 20)
			largest[role] = max(largest[role], float64(n)/(1<<20))
		}
	}
	return sum, largest
}
