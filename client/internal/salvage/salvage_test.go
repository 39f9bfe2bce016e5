package salvage

import (
	"context"
	"slices"
	"testing"

	"strake/client/internal/extent"
	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
)

var geometry = layout.Geometry{K: 2, M: 1}

// oneStripe is a volume of 8 blocks in one stripe, some of whose shards are down.
type oneStripe struct{ down layout.Mask }

func (oneStripe) Missing(layout.Range) []extent.PageRef { return nil }
func (v oneStripe) Down(*session.Segment) layout.Mask   { return v.down }

func (oneStripe) Lookup(_ context.Context, r layout.Range) ([]extent.Extent, error) {
	return []extent.Extent{{Range: r, Place: extent.Place{Segment: 1, Shape: geometry.ShapeFor(8, 0), Index: uint32(r.Start)}}}, nil
}

func (oneStripe) Segment(context.Context, layout.SegmentID) (*session.Segment, error) {
	return &session.Segment{ID: 1, Geometry: geometry}, nil
}

func TestOnlyUnreadableBlocksAreLost(t *testing.T) {
	const corrupt = 6
	first, _ := geometry.ShapeFor(8, 0).Locate(0)
	for down, want := range map[layout.Mask][]layout.BlockNumber{
		0:                                 {corrupt},
		geometry.ParityMask().With(first): {0, 1, 2, 3, corrupt},
	} {
		v := oneStripe{down}
		scan := Scan{Source: Source{Map: v, Places: v, Fetch: func(_ context.Context, dst []byte, e extent.Extent) error {
			if e.Start <= corrupt && corrupt < e.End() {
				return errs.New(errs.Corrupt, "", "wrong checksum")
			}
			for i := range e.Count {
				dst[i.Bytes()] = byte(e.Start) + byte(i) + 1
			}
			return nil
		}}}
		buf := make([]byte, 8*layout.BlockSize)
		lost, err := scan.Read(t.Context(), buf, layout.Range{Count: 8})
		for b := range layout.BlockNumber(8) {
			reported, read := slices.Contains(lost, layout.Range{Start: b, Count: 1}), buf[b*layout.BlockSize] == byte(b)+1
			if err != nil || reported != slices.Contains(want, b) || reported == read {
				t.Errorf("shards %b down, block %d: lost %v, read %v: %v", down, b, reported, read, err)
			}
		}
	}
}

// unreachable is a metadata service that does not answer.
type unreachable struct{ session.Meta }

func (unreachable) Do(context.Context, func(context.Context, pb.MetaClient) error) error {
	return errs.New(errs.Unavailable, "", "no answer")
}

func TestAnUnreachableMetadataServiceIsNoLoss(t *testing.T) {
	scan := Scan{Source: Source{Map: oneStripe{}, Places: session.New(task.Real, unreachable{}, session.Config{}).Places}}
	lost, err := scan.Read(t.Context(), make([]byte, layout.BlockSize), layout.Range{Count: 1})
	if err = errs.Wrap(err, "load a page"); len(lost) > 0 || errs.KindOf(err) != errs.Unavailable || BeyondParity(err) {
		t.Errorf("lost %v, error %v of kind %v", lost, err, errs.KindOf(err))
	}
}
