package iotimeout

import (
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/iotimeout/freezetest"
)

func TestAWatchdogExpiresAtItsLimitUnlessItIsStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 12345 * time.Millisecond
		Watch(time.Second, func() { t.Error("a watchdog expired after Stop") }).Stop()
		began, expired := time.Now(), make(chan struct{})
		w := Watch(limit, func() { close(expired) })
		<-expired
		if took := time.Since(began); took != limit || w.Elapsed() != limit {
			t.Errorf("it expired after %v and counts %v, want %v", took, w.Elapsed(), limit)
		}
	})
}

func TestAFreezeOfTheProcessDoesNotCount(t *testing.T) {
	const limit = time.Second
	ctx, cancel := With(t.Context(), limit)
	defer cancel()
	w := Watch(limit, nil)
	defer w.Stop()
	freezetest.Freeze(t, limit*11/10)
	if ctx.Err() != nil || w.Elapsed() >= limit {
		t.Errorf("after the freeze, the context has the error %v and the watchdog counts %v", ctx.Err(), w.Elapsed())
	}
	<-w.Done() // It still expires.
}
