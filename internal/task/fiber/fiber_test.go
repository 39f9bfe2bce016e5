package fiber

import (
	"runtime"
	"slices"
	"testing"
	"weak"
)

func TestKillUnwindsBlockedFibersAndStartsNoOthers(t *testing.T) {
	var pool Pool
	defer pool.Close()
	var log []string
	r := New(nil, &pool)
	r.Go(func() {
		defer func() {
			log = append(log, "unwound")
			_ = r.Await(t.Context(), func(func()) { log = append(log, "a call after the kill") })
		}()
		_ = r.Wait(t.Context(), nil)
		log = append(log, "continued")
	})
	r.Go(func() {
		r.Go(func() { log = append(log, "started") })
		r.Kill()
	})
	if !slices.Equal(log, []string{"unwound"}) || len(r.fibers) != 0 {
		t.Errorf("got %q and %d fibers left", log, len(r.fibers))
	}
}

// A run of many seeds would otherwise keep gigabytes of finished cells alive.
func TestAnIdleCoroutineHoldsNoFiber(t *testing.T) {
	var pool Pool
	defer pool.Close()
	held := runOne(&pool)
	runtime.GC()
	if held.Value() != nil || len(pool.idle) != 1 {
		t.Errorf("the fiber's memory is still reachable, or %d coroutines are idle instead of 1", len(pool.idle))
	}
}

// runOne runs a fiber and returns what its function referred to.
//
//go:noinline
func runOne(pool *Pool) weak.Pointer[[1 << 20]byte] {
	big := new([1 << 20]byte)
	New(nil, pool).Go(func() { big[0]++ })
	return weak.Make(big)
}
