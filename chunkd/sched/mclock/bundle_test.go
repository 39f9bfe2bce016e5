package mclock

import (
	"testing"
	"time"

	"strake/internal/layout"
)

func TestABundleIsChargedForEachOfItsReads(t *testing.T) {
	scattered := &load{Key: flowOf(one, 1), scattered: true, depth: 32}
	large := &load{Key: flowOf(two, 1), bytes: 64 << 10, depth: 32}
	d := newDisk(t, Options{}, scattered, large)
	d.warmed(10*time.Second, 20*time.Second)
	if scattered.got < 2*layout.BlockSize*scattered.ops {
		t.Errorf("%d bytes in %d requests: there were no bundles", scattered.got, scattered.ops)
	}
	within(t, "the device time of the bundles", scattered.busy.Seconds(), large.busy.Seconds(), 0.15)
}

func TestBundlesDelayInferenceNoMoreThanLargeReads(t *testing.T) {
	beside := func(aggressor *load) time.Duration {
		victim := &load{Key: flowOf(layout.ClassInference, 1), bytes: 4096, every: 7919 * time.Microsecond}
		newDisk(t, Options{}, victim, aggressor).warmed(3*time.Second, 10*time.Second)
		return victim.quantile(.99)
	}
	bundles := beside(&load{Key: flowOf(layout.ClassTraining, 1), scattered: true, depth: 64})
	large := beside(&load{Key: flowOf(layout.ClassTraining, 1), bytes: 256 << 10, pieces: true, depth: 64})
	if bundles > large*5/4 {
		t.Errorf("p99 is %v beside bundles, and %v beside large reads", bundles, large)
	}
}
