package chunkd

import (
	"context"
	"runtime"
	"testing"
)

func TestASteadyRuntimeHasMoreProcessorsUntilItEnds(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0)) // Under the race detector, the other tests need to keep one processor.
	for setting, extra := range map[string]int{"": 1 + 2*sparePerDevice, "3": 0} {
		t.Setenv("GOMAXPROCS", setting)
		runtime.SetDefaultGOMAXPROCS()
		before := runtime.GOMAXPROCS(0)
		during, count := before, uint64(0)
		ctx, cancel := context.WithCancel(t.Context())
		steadyRuntime(ctx, 2, func() uint64 {
			if during, count = runtime.GOMAXPROCS(0), count+busyEvents; count > busyEvents {
				cancel()
			}
			return count
		})
		cancel()
		if after := runtime.GOMAXPROCS(0); during != before+extra || after != before {
			t.Errorf("GOMAXPROCS=%q: %d processors before, %d during and %d after; want %d more during", setting, before, during, after, extra)
		}
	}
}
