package bench

import (
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"strake/internal/errs"
)

// processTime is the processor time that all threads of a process have used,
// user and system, from the kernel's clock of that process.
func processTime(pid int) (time.Duration, error) {
	const perProcess, scheduled = 0, 2 // CPUCLOCK_SCHED, of a whole process
	var ts unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|perProcess|scheduled), &ts); err != nil {
		return 0, errs.As(err, errs.NotFound, "read the processor time of process %d", pid)
	}
	return time.Duration(ts.Nano()), nil
}

// resetPeak resets peakMemory. If the kernel refuses, the peak still covers the time since the process started.
func resetPeak(pid int) { _ = os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0) }

// peakMemory returns the most memory, in bytes, that a process has had since resetPeak.
func peakMemory(pid int) (int64, error) {
	p, err := procfs.NewProc(pid)
	var status procfs.ProcStatus
	if err == nil {
		status, err = p.NewStatus()
	}
	return int64(status.VmHWM), errs.As(err, errs.NotFound, "read the memory of process %d", pid)
}

// machineBusy returns how long all cores together have been busy since boot, including
// time that a hypervisor took.
func machineBusy() (time.Duration, error) {
	proc, err := procfs.NewDefaultFS()
	var stat procfs.Stat
	if err == nil {
		stat, err = proc.Stat()
	}
	return busy(stat.CPUTotal), errs.As(err, errs.Unavailable, "read /proc/stat")
}

// busy leaves out idle time, and guest time, which is already part of user and nice.
func busy(c procfs.CPUStat) time.Duration {
	return time.Duration((c.User + c.Nice + c.System + c.IRQ + c.SoftIRQ + c.Steal) * float64(time.Second))
}

// Listeners returns, by address, the local processes that listen on the ports of the
// TCP addresses. Processes that this user may not inspect are left out.
func Listeners(addresses []string) map[string]int {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return nil
	}
	//lint:ignore SA1019 netlink is faster with many sockets, and this is read once for a few
	v4, _ := proc.NetTCP()
	//lint:ignore SA1019 as above
	v6, _ := proc.NetTCP6()        // missing without IPv6
	sockets := map[string]string{} // "socket:[INODE]" to address
	for _, s := range append(v4, v6...) {
		for _, a := range addresses {
			if s.St == unix.BPF_TCP_LISTEN && strings.HasSuffix(a, fmt.Sprintf(":%d", s.LocalPort)) {
				sockets[fmt.Sprintf("socket:[%d]", s.Inode)] = a
			}
		}
	}
	found := map[string]int{}
	all, _ := proc.AllProcs()
	for _, p := range all {
		targets, _ := p.FileDescriptorTargets()
		for _, target := range targets {
			if a, ok := sockets[target]; ok {
				found[a] = p.PID
			}
		}
	}
	return found
}
