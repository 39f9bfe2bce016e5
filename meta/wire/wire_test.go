package wire

import (
	"reflect"
	"testing"

	"strake/internal/errs"
	"strake/meta/state"
	"strake/proto/pb"
	"strake/proto/stripe"
)

func TestASealSurvivesTheWire(t *testing.T) {
	want := state.Seal{Segment: 1, First: 2, Last: 3, Count: 4, Shards: []state.ShardSeal{{Count: 5, Length: 4096, Digest: stripe.Digest{6}}}}
	sent := SealOut(&want)
	if got, err := SealsIn([]*pb.Seal{sent}); err != nil || !reflect.DeepEqual(got[0], want) {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
	sent.Shards[0].Digest = []byte{6}
	if _, err := SealsIn([]*pb.Seal{sent}); errs.KindOf(err) != errs.InvalidArgument {
		t.Errorf("a short digest: got %v", err)
	}
}

func TestClipDoesNotSplitACharacter(t *testing.T) {
	if got := Clip("aä", 2); got != "a" {
		t.Errorf("got %q", got)
	}
}
