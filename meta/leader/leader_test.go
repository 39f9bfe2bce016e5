package leader

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"strake/meta/consensus/consensustest"
	"strake/proto/pb"
)

func TestOnlyTheServerWithoutHeartbeatsIsMarkedDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(consensustest.New(t, 2), Config{})
		ctx, cancel := context.WithCancel(t.Context())
		go l.Lead(ctx, 1)
		for second := range 6 {
			synctest.Wait()
			if _, err := l.Heartbeat(&pb.HeartbeatRequest{Server: 1}); err != nil {
				t.Fatal(err)
			}
			// A new leader gives each server the full 3 s.
			if servers := l.Store.View().Servers(); !servers[0].Up || second != 3 && servers[1].Up != (second < 3) {
				t.Errorf("after %d s: server 1 is up: %v, server 2: %v", second, servers[0].Up, servers[1].Up)
			}
			time.Sleep(time.Second)
		}
		cancel()
		if synctest.Wait(); l.Leading() {
			t.Error("the term outlives its context")
		}
	})
}
