package membudget

import (
	"runtime"
	"runtime/debug"
	"sync"
	"testing"
	"time"
)

func TestPooledMemoryIsReleasedOnceWhenTheProcessIsIdle(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	var w idleWatch
	// collections counts the garbage collections during some intervals.
	collections := func(intervals int, cpuOfEach time.Duration) int64 {
		var before, after debug.GCStats
		debug.ReadGCStats(&before)
		for range intervals {
			w.check(w.cpu + cpuOfEach)
		}
		debug.ReadGCStats(&after)
		return after.NumGC - before.NumGC
	}
	var pool sync.Pool
	pool.Put(new([4 * minGrowth]byte))
	inUse := make([]byte, 2*minGrowth)
	full := heapBytes()

	if n := collections(10, time.Second) + collections(idleChecks-1, 0); n > 0 {
		t.Errorf("%d collections before the process was idle", n)
	}
	collections(1, 0)
	if heap := heapBytes(); heap > full-3*minGrowth {
		t.Errorf("an idle process keeps %d of %d bytes", heap, full)
	}
	if n := collections(10, 0); n > 0 {
		t.Errorf("%d further collections", n)
	}
	runtime.KeepAlive(inUse)
	runtime.KeepAlive(&pool)
}
