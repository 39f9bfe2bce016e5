package meta

import (
	"strings"
	"testing"

	"strake/internal/errs"
	"strake/internal/version"
	"strake/proto/pb"
)

// awaitProblem waits until status lists a problem with the given text, or none if it is empty.
func awaitProblem(c *apiClient, text string) {
	c.t.Helper()
	eventually(c.t, "status reports "+text, func() bool {
		problems := strings.Join(must(c, pb.MetaClient.Status, &pb.StatusRequest{}).Problems, "\n")
		return strings.Contains(problems, text) && (text != "" || problems == "")
	})
}

func TestStatusReportsADeviceThatFailsToCreateShards(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, c, servers := chunks(t, 3)
		w := write(c, "v", 2, 1)
		servers[0].setRefuse(errs.Unavailable)
		must(c, pb.MetaClient.AllocateSegments, w.request(1))
		awaitProblem(c, "device 1 of server 1 refuses new shards: chunk server 1")
		servers[0].setRefuse(errs.OK)
		must(c, pb.MetaClient.AllocateSegments, w.request(1))
		awaitProblem(c, "")
	})
}

func TestStatusReportsAServerThatTheLeaderCannotReach(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, c, servers := chunks(t, 1)
		servers[0].stop()
		awaitProblem(c, "cannot reach its control address "+servers[0].control)
	})
}

func TestFileSystemsAreJudgedByTheirType(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := api(t, cell(t, 1)...)
		f := newChunk(t, c, 1)
		f.register()
		for kind, want := range map[string][2]bool{"ext4": {}, "xfs": {}, "btrfs": {true, false}, "zfs": {true, false},
			"nfs": {true, false}, "tmpfs": {false, true}, "overlay": {false, true}} {
			must(c, pb.MetaClient.Heartbeat, &pb.HeartbeatRequest{Server: f.id, NewestLevel: uint32(version.Newest), Devices: []*pb.Device{
				{Id: f.device, TotalBytes: f.total, Incarnation: f.life, FileSystem: &pb.FileSystem{Type: kind}}}})
			st := must(c, pb.MetaClient.Status, &pb.StatusRequest{})
			names := func(list []string) bool { return strings.Contains(strings.Join(list, "\n"), kind+" on device 1") }
			if got := [2]bool{names(st.Problems), names(st.Warnings)}; got != want {
				t.Errorf("%s: problems %q, warnings %q", kind, st.Problems, st.Warnings)
			}
		}
	})
}
