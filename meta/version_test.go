package meta

import (
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"strake/internal/errs"
	"strake/internal/version"
	"strake/proto/pb"
)

// TestARequestThatIsNotUnderstoodChangesNothing has a newer program ask for a volume with
// a property that this one does not know, and tell of itself in ways it does not know.
func TestARequestThatIsNotUnderstoodChangesNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		addrs := addresses(t, 1)
		c := api(t, newNode(t, addrs[0], addrs...).start())
		newer := protowire.AppendVarint(protowire.AppendTag(nil, 9000, protowire.VarintType), 1)
		create := &pb.CreateVolumeRequest{Command: 1, Name: "v", SizeBytes: 1 << 30, Geometry: &pb.Geometry{K: 2, M: 1}}
		create.Geometry.ProtoReflect().SetUnknown(newer)
		if _, err := call(c, pb.MetaClient.CreateVolume, create); errs.KindOf(err) != errs.Version || errs.HintOf(err) == "" {
			t.Errorf("a volume of a geometry with a field that is not known: %v", err)
		}
		if _, err := call(c, pb.MetaClient.GetVolume, &pb.GetVolumeRequest{Name: "v"}); errs.KindOf(err) != errs.NotFound {
			t.Errorf("it is there: %v", err)
		}
		open := &pb.OpenSessionRequest{Command: 2, Owner: "me", FollowsCompaction: true}
		open.ProtoReflect().SetUnknown(newer)
		must(c, pb.MetaClient.OpenSession, open)
	})
}

func TestANewCellStartsAtTheNewestLevel(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := api(t, cell(t, 3)...)
		reply := must(c, pb.MetaClient.RegisterServer, newChunk(t, c, 1).registration(1))
		if got := version.Level(reply.FormatLevel); got != version.Newest {
			t.Errorf("a chunk server learns level %d, want %d", got, version.Newest)
		}
	})
}
