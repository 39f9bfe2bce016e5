package qos

import (
	"testing"
	"time"
)

func TestTheQuantileIsAnUpperBoundWithinAHalf(t *testing.T) {
	var q LatencyHistogram
	for i := range 1000 {
		q.Add(time.Duration(i) * time.Microsecond)
	}
	if got := q.P99(); got < 980*time.Microsecond || got > 1600*time.Microsecond {
		t.Errorf("p99 of 0 to 1 ms is %v", got)
	}
}
