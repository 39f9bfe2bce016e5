package bench

import (
	"runtime"
	"runtime/debug"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"strake/ctl/bench/cases"
	"strake/ctl/bench/report"
)

// thisMachine describes the hardware.
func thisMachine() report.Machine {
	m := report.Machine{Cores: runtime.NumCPU(), Go: runtime.Version()}
	var u unix.Utsname
	if unix.Uname(&u) == nil {
		m.Kernel = unix.ByteSliceToString(u.Release[:])
	}
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return m
	}
	if cpus, _ := proc.CPUInfo(); len(cpus) > 0 {
		m.Processor = cpus[0].ModelName
	}
	if memory, _ := proc.Meminfo(); memory.MemTotalBytes != nil {
		m.MemoryMiB = int(*memory.MemTotalBytes / cases.MiB)
	}
	return m
}

// runInfo returns the parameters of this run.
func (b *bench) runInfo() report.RunInfo {
	r := report.RunInfo{Command: b.Command, Version: b.Version, At: time.Now().UTC().Truncate(time.Second), Seconds: b.Seconds, Repeat: b.Repeat,
		Seed: b.Seed, WorkingSet: b.Size, WriteSet: b.writeSet(b.Clients), Notes: b.notes}
	r.Commit = b.Commit
	if r.Commit == "" {
		r.Commit = recordedCommit()
	}
	if b.target != nil && b.target.localCluster == nil && b.target.counted < len(b.target.servers)+1 {
		r.Notes = append(r.Notes, "servers on other machines: their processor time and memory are not counted")
	}
	return r
}

// recordedCommit returns the commit that Go embedded in this binary. It is empty with -buildvcs=false.
func recordedCommit() (commit string) {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			commit = s.Value + commit
		}
		if s.Key == "vcs.modified" && s.Value == "true" {
			commit += " with changes"
		}
	}
	return commit
}

// othersMean returns the mean number of cores that other processes kept busy while the cases ran.
func (b *bench) othersMean() float64 {
	sum, n := 0.0, 0
	for _, s := range append(b.series, b.ceilings...) {
		for _, one := range s.samples {
			sum += one.OtherCoresBusy
			n++
		}
	}
	return report.Rounded(report.Ratio(sum, float64(n)))
}
