package volmap

import (
	"testing"

	"strake/internal/layout"
	"strake/proto/pb"
)

// A recovery keeps what all participants have in an unsealed segment. What a seal
// leaves out, or what lay in a segment that is no more, may have been cut off since.
func TestOnlyWhatNoSealLeftOutIsStillInTheLog(t *testing.T) {
	unflushed := map[layout.SegmentID]layout.Seq{7: 33}
	other := &pb.Segment{Id: 8}
	for _, c := range []struct {
		what      string
		unflushed map[layout.SegmentID]layout.Seq
		now       []*pb.Segment
		want      bool
	}{
		{"all was flushed", nil, []*pb.Segment{other}, true},
		{"the segment is unsealed", unflushed, []*pb.Segment{other, {Id: 7}}, true},
		{"it was sealed with the stripe", unflushed, []*pb.Segment{{Id: 7, Seal: &pb.Seal{LastSeq: 33}}}, true},
		{"it was sealed without the stripe", unflushed, []*pb.Segment{{Id: 7, Seal: &pb.Seal{LastSeq: 32}}}, false},
		{"it was dropped", unflushed, []*pb.Segment{other}, false},
	} {
		if got := stillInLog(c.unflushed, c.now); got != c.want {
			t.Errorf("%s: stillInLog is %v, want %v", c.what, got, c.want)
		}
	}
}
