package membudget

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"syscall"
	"time"
)

const (
	// A process is idle after idleChecks intervals in each of which it took less than idleCPU.
	// By then its windows and buffer pools have dropped their buffers.
	checkInterval = 15 * time.Second
	idleChecks    = 3
	idleCPU       = checkInterval / 50
	// minGrowth is the growth of the heap that is worth two garbage collections.
	minGrowth = 32 << 20
)

// ReleaseWhenIdle returns unused memory to the kernel each time that the process has become idle.
// Go's runtime would take about six minutes for that. It never returns. Only a program's main
// function should start it, because it collects the garbage of the whole process.
func ReleaseWhenIdle() {
	var w idleWatch
	for range time.Tick(checkInterval) {
		w.check(cpuTime())
	}
}

// idleWatch is the state of ReleaseWhenIdle.
type idleWatch struct {
	cpu     time.Duration // the process's CPU time at the last check
	idleFor int           // intervals
	minHeap uint64        // since the last release
}

func (w *idleWatch) check(cpu time.Duration) {
	w.idleFor++
	if cpu-w.cpu >= idleCPU {
		w.idleFor = 0
	}
	heap := heapBytes()
	w.cpu, w.minHeap = cpu, min(w.minHeap, heap)
	if w.idleFor < idleChecks || heap < w.minHeap+minGrowth {
		return
	}
	runtime.GC() // A sync.Pool keeps its items through one collection.
	debug.FreeOSMemory()
	w.minHeap = heapBytes()
}

// heapBytes returns the memory that the runtime has taken from the kernel and not given back.
func heapBytes() uint64 {
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64() - samples[1].Value.Uint64()
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // It fails only for invalid arguments.
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
