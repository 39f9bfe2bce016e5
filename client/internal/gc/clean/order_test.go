package clean

import (
	"math/rand/v2"
	"testing"

	"strake/client/internal/extent"
	"strake/internal/layout"
)

func TestSmallStripesInOrderArePackedOnlyOnRequest(t *testing.T) {
	g := layout.Geometry{K: 4, M: 2}
	for blocks, small := range map[layout.BlockCount]bool{28: true, 256: false} {
		var window []extent.Extent
		for at := layout.BlockCount(0); at+blocks <= 1024; at += blocks {
			window = append(window, extent.Extent{Range: layout.Range{Start: layout.BlockNumber(at), Count: blocks},
				Place: extent.Place{Segment: 1, Offset: layout.ShardOffset(at.Bytes() / 4), Shape: g.ShapeFor(blocks, 0)}})
		}
		order := NewOrder(g, 256)
		plain := order.Poor(window)
		if order.Pack = true; plain || order.Poor(window) != small {
			t.Errorf("stripes of %d blocks: %v, and with Pack %v", blocks, plain, order.Poor(window))
		}
	}
}

func TestAWindowIsPoorOnceHalfOfItIsScattered(t *testing.T) {
	order := NewOrder(layout.Geometry{K: 4, M: 2}, 256)
	at := func(segment layout.SegmentID, row, index int) extent.Place {
		return extent.Place{Segment: segment, Offset: layout.ShardOffset(row * layout.BlockSize), Index: uint32(index)}
	}
	r := rand.New(rand.NewPCG(1, 1))
	overwritten := func(percent int) func(int) extent.Place {
		return func(i int) extent.Place {
			if r.IntN(100) < percent {
				return at(2, r.IntN(1<<14), 0)
			}
			return at(1, 0, i)
		}
	}
	for _, c := range []struct {
		name          string
		blocks, write int // of the window, and of one extent
		place         func(block int) extent.Place
		poor          bool
	}{
		{"one large write", 1024, 1024, overwritten(0), false},
		{"small sequential writes, with padding", 1020, 5, func(i int) extent.Place { return at(1, i/5*2, 0) }, false},
		{"single sequential blocks", 1024, 1, func(i int) extent.Place { return at(1, i, 0) }, false},
		{"two interleaved sequences", 1024, 1, func(i int) extent.Place { return at(layout.SegmentID(1+i%2), 0, i/2) }, false},
		{"40% overwritten", 1024, 1, overwritten(40), false},
		{"60% overwritten", 1024, 1, overwritten(60), true},
		{"written backwards", 1024, 1, func(i int) extent.Place { return at(1, 0, 1023-i) }, true},
		{"random 64 KiB writes", 1024, 16, overwritten(100), true},
		{"random 256 KiB writes", 1024, 64, overwritten(100), false},
		{"a few scattered blocks", 100, 1, overwritten(100), false},
		{"empty", 0, 1, nil, false},
	} {
		var window []extent.Extent
		for i := 0; i < c.blocks; i += c.write {
			window = append(window, extent.Extent{Range: layout.Range{Start: layout.BlockNumber(i), Count: layout.BlockCount(c.write)}, Place: c.place(i)})
		}
		if got := order.Poor(window); got != c.poor {
			t.Errorf("%s: poor is %v, want %v", c.name, got, c.poor)
		}
	}
}
