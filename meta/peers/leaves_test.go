package peers

import (
	"testing"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
)

func newLeaves() *Leaves {
	l := &Leaves{Runtime: task.Real}
	l.Begin()
	return l
}

func TestTheKeptLeavesAreBounded(t *testing.T) {
	l, longest := newLeaves(), &pb.TagLeaves{Hashes: make([]byte, 32*pb.MaxTagLeaves)}
	for n := range uint64(pb.MaxTagLeaves) {
		longest.Numbers = append(longest.Numbers, n)
	}
	for tag := range uint64(3 * maxKeptLeaves / pb.MaxTagLeaves) {
		if err := l.Report(&pb.ReportTagLeavesRequest{Snapshot: tag, Leaves: longest}); err != nil {
			t.Fatal(err)
		}
		if len(l.tags)*pb.MaxTagLeaves > maxKeptLeaves || l.tags[layout.SnapshotID(tag)] == nil {
			t.Fatalf("after tag %d, %d are kept, or not the newest", tag, len(l.tags))
		}
	}
}

func TestMalformedLeavesAreRefused(t *testing.T) {
	for _, leaves := range []*pb.TagLeaves{{Numbers: []uint64{1}}, {Numbers: []uint64{2, 2}, Hashes: make([]byte, 64)}} {
		if err := newLeaves().Report(&pb.ReportTagLeavesRequest{Leaves: leaves}); errs.KindOf(err) != errs.InvalidArgument {
			t.Errorf("%v: got %v", leaves, err)
		}
	}
}
