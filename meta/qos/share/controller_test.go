package share

import (
	"testing"
	"time"

	"strake/internal/layout"
	"strake/meta/consensus/consensustest"
	"strake/meta/fleet"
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

func TestASharedDiskCountsOnce(t *testing.T) {
	store := consensustest.New(t, 4)
	for disks, want := range map[[4]string]int64{{}: 6, {"a", "b", "c", "d"}: 6, {"a", "a", "a", "a"}: 4, {"a", "b", "c", "c"}: 5} {
		table := newTable(store.Runtime)
		for i, disk := range disks {
			c := &pb.DeviceCapacity{Device: uint64(i + 1), Disk: disk, Rate: &pb.Rate{Bytes: int64(i + 1)}}
			table.recordDemand([]layout.DeviceID{layout.DeviceID(c.Device)}, &pb.HeartbeatRequest{Capacities: []*pb.DeviceCapacity{c}})
		}
		if total, _, _ := table.Capacity(store.View(), layout.Hot, func(layout.ServerID) bool { return true }); total.Bytes != want {
			t.Errorf("rates of 1 to 4 on the disks %q give %d, want %d", disks, total.Bytes, want)
		}
	}
}
