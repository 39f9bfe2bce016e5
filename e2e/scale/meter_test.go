package scale

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// readClock reads a clock of the kernel, which synctest does not simulate.
func readClock(id int32) time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(id, &ts); err != nil {
		panic(err)
	}
	return time.Duration(ts.Nano())
}

func processCPU() time.Duration { return readClock(unix.CLOCK_PROCESS_CPUTIME_ID) }

// threadCPU returns the CPU time that f takes on its own goroutine, with the help that it has to
// give the garbage collector.
func threadCPU(f func()) time.Duration {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	began := readClock(unix.CLOCK_THREAD_CPUTIME_ID)
	f()
	return readClock(unix.CLOCK_THREAD_CPUTIME_ID) - began
}

// liveHeap collects garbage, and returns the bytes that remain.
func liveHeap() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// meter measures CPU time with its fair part of garbage collection. A large heap is collected so
// rarely that a short measurement would see a whole cycle or none.
type meter struct {
	live  uint64        // bytes; as many are allocated between two cycles
	cycle time.Duration // the CPU time of one
}

func newMeter() meter {
	runtime.GC()
	began := processCPU()
	live := liveHeap()
	return meter{live, processCPU() - began}
}

// measure returns the CPU time of the process during f.
func (m meter) measure(f func()) time.Duration {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	began := processCPU()
	f()
	used := processCPU() - began
	runtime.ReadMemStats(&after)
	owed := float64(after.TotalAlloc-before.TotalAlloc)/float64(m.live) - float64(after.NumGC-before.NumGC)
	return used + time.Duration(max(0, owed)*float64(m.cycle))
}
