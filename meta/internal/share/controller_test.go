package share

import (
	"testing"
	"time"

	"strake/meta/internal/consensus/consensustest"
	"strake/meta/internal/fleet"
	"strake/meta/state"
	"strake/proto/pb"
)

// Dividing again for each server that a new leader hears would take it seconds in a large cell.
func TestTheFirstServerThatANewLeaderHearsGetsOnlyItsShare(t *testing.T) {
	store := consensustest.New(t, 4)
	class := store.View().Classes()[0]
	class.LimitBytes = 400 << 20
	if err := store.Do(t.Context(), state.SetClass{ID: 1, Class: class}); err != nil {
		t.Fatal(err)
	}
	alive := fleet.NewLiveness(store.Runtime, time.Hour)
	alive.Report(1, nil)
	srv, _ := store.View().Server(1)
	reply := &pb.HeartbeatReply{}
	New(store, alive).Heartbeat(store.View(), &srv, &pb.HeartbeatRequest{Server: 1}, reply)
	if len(reply.Shares) != 1 || reply.Shares[0].Limit.Bytes != 100<<20 {
		t.Errorf("shares: %v, want a quarter of the limit", reply.Shares)
	}
}
