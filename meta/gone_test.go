package meta

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"strake/proto/pb"
)

// mirrored gives a cell of n servers with one segment of 1+1, and those two that hold it.
func mirrored(t *testing.T, n int) (c *apiClient, holders []*fakeChunk) {
	_, c, servers := chunks(t, n)
	w := write(c, "a", 1, 1)
	w.keep()
	for _, p := range w.finalized().Placements {
		holders = append(holders, servers[slices.IndexFunc(servers, func(f *fakeChunk) bool { return f.device == p.Device })])
	}
	return c, holders
}

func TestARebuildThatHasNotBegunTellsWhatItWaitsFor(t *testing.T) {
	for _, one := range []struct {
		servers, down int
		says          string
		lacking       uint64
	}{
		{3, 1, "to retire it permanently and start now: strake device replace", 0},
		{2, 1, "add servers", 0},
		{3, 2, "too many others are missing", 1},
	} {
		t.Run(fmt.Sprint(one.down, " of ", one.servers), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c, holders := mirrored(t, one.servers)
				for _, f := range holders[:one.down] {
					f.silence()
				}
				eventually(t, "it says "+one.says, func() bool {
					r := must(c, pb.MetaClient.RebuildStatus, &pb.RebuildStatusRequest{})
					return len(r.Waiting) == one.down && strings.Contains(r.Waiting[0], "has been down for") && strings.Contains(r.Waiting[0], one.says) &&
						strings.Contains(r.HeldUpBy, "1 segment") && r.Lacking == one.lacking
				})
			})
		})
	}
}

func TestAnOutageThatLeavesEnoughShardsIsNotCalledALoss(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, c, servers := chunks(t, 3)
		w := write(c, "a", 1, 2)
		w.keep()
		w.finalized()
		servers[0].silence()
		servers[1].silence()
		eventually(t, "it says that servers are lacking", func() bool {
			r := must(c, pb.MetaClient.RebuildStatus, &pb.RebuildStatusRequest{})
			return len(r.Waiting) == 2 && strings.Contains(r.Waiting[0], "there is no rebuild target")
		})
	})
}

func TestStatusTellsHowToBeRidOfAnEmptyDeviceThatFailed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, c, servers := chunks(t, 2)
		problems := func() string {
			return strings.Join(must(c, pb.MetaClient.Status, &pb.StatusRequest{}).Problems, "\n")
		}
		servers[0].fail()
		advice := fmt.Sprintf("strake device replace %d --yes", servers[0].device)
		eventually(t, "it advises "+advice, func() bool { return strings.Contains(problems(), advice) })
		if err := servers[0].change(1, pb.ChangeDevicesRequest_REMOVE); err != nil {
			t.Fatal(err)
		}
		eventually(t, "no problem is left", func() bool { return problems() == "" })
	})
}
