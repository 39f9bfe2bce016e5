package iotimeout

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestAPauseDelaysTheEndUnlessItCounts(t *testing.T) {
	for counts, want := range map[bool]time.Duration{false: 9 * time.Second, true: 7 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			ctx, cancel := With(t.Context(), 3*time.Second)
			defer cancel()
			child, cancelChild := context.WithCancel(ctx)
			defer cancelChild()
			time.Sleep(time.Second)
			first, second := Pause(ctx), Pause(child)
			time.Sleep(3 * time.Second)
			first(false)
			time.Sleep(3 * time.Second)
			if end, _ := child.Deadline(); time.Until(end) != 2*time.Second {
				t.Errorf("during a pause, %v are left, want 2s", time.Until(end))
			}
			second(counts)
			<-child.Done()
			if took := time.Since(began); took != want || child.Err() != context.DeadlineExceeded {
				t.Errorf("counts %v: %v after %v, want the deadline after %v", counts, child.Err(), took, want)
			}
		})
	}
}
