package reader

import (
	"testing"

	"strake/client/internal/extent"
	"strake/internal/layout"
)

func TestOnlyShortRunsAreScattered(t *testing.T) {
	for name, c := range map[string]struct {
		blocks layout.BlockCount // of each piece
		place  func(i int) extent.Place
		want   bool
	}{
		"small writes in order":    {1, func(i int) extent.Place { return extent.Place{Offset: layout.ShardOffset(i * layout.BlockSize)} }, false},
		"small writes in reverse":  {1, func(i int) extent.Place { return extent.Place{Offset: layout.ShardOffset((64 - i) * layout.BlockSize)} }, true},
		"blocks from two segments": {2, func(i int) extent.Place { return extent.Place{Segment: layout.SegmentID(i % 2)} }, true},
		"long runs from two":       {64, func(i int) extent.Place { return extent.Place{Segment: layout.SegmentID(i % 2)} }, false},
	} {
		pieces := make([]Piece, 64)
		for i := range pieces {
			pieces[i].Count, pieces[i].Place = c.blocks, c.place(i)
		}
		if got := isScattered(pieces); got != c.want {
			t.Errorf("%s: scattered is %v, want %v", name, got, c.want)
		}
	}
}
