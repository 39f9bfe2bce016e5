package admission

import (
	"strings"
	"testing"
	"time"

	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/consensus/consensustest"
	"strake/meta/eventlog"
	"strake/meta/fleet"
	"strake/proto/pb"
)

func TestWhichDirectoriesAServerMayUse(t *testing.T) {
	device, server := layout.UUID{2, 1}, layout.UUID{1, 1}
	formatted := func(incarnation uint64) *pb.FoundDevice {
		return &pb.FoundDevice{Path: "/mnt/a", Id: 1, Uuid: device[:], ServerUuid: server[:], Incarnation: incarnation}
	}
	for refusal, found := range map[string]*pb.FoundDevice{
		"":                     formatted(5),
		"stale copy":           formatted(4),
		"is its drive mounted": {Path: "/mnt/a"},
	} {
		store := consensustest.New(t, 1)
		checker := New(store, fleet.NewLiveness(task.Real, time.Hour), &fleet.Client{Runtime: task.Real, Dial: store.Dial}, &eventlog.Log{})
		_, err := checker.CheckDevices(t.Context(), &pb.CheckDevicesRequest{DataAddress: "host1:1", Devices: []*pb.FoundDevice{found}})
		if (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
			t.Errorf("%v: got %v, want %q", found, err, refusal)
		}
	}
}
