package gc

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"strake/client/internal/buffer"
	"strake/client/internal/extent"
	"strake/client/internal/gc/clean"
	"strake/client/internal/reader"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
)

// orderedLog is a writer whose relocations wait for a gate. Its open segment keeps its geometry until it is closed.
type orderedLog struct {
	*model
	gate   chan struct{}
	open   layout.Geometry
	stored int // relocations
}

func (l *orderedLog) RelocationRoom(context.Context) (layout.Geometry, layout.BlockCount, error) {
	return l.open, layout.MaxStripeBlocks, nil
}

func (l *orderedLog) CloseCold() { l.open = geometry }

func (l *orderedLog) Relocate(ctx context.Context, _ []clean.Live, data *buffer.Buffer) (layout.BlockCount, func(context.Context) error, error) {
	data.Release()
	err := task.Real.Wait(ctx, l.gate)
	l.stored++
	return 0, nil, err
}

// startOrderedLog returns a Reorderer whose background work is not due within a test.
func startOrderedLog(t *testing.T, open layout.Geometry) (*orderedLog, reader.Reorderer) {
	l := &orderedLog{model: newModel(), gate: make(chan struct{}), open: open}
	l.info.Geometry = &pb.Geometry{K: uint32(geometry.K), M: uint32(geometry.M)}
	c := Start(Config{Policy: Policy{Interval: time.Hour}, RT: task.Real, Log: slog.New(slog.DiscardHandler), Volume: 1, Geometry: geometry,
		Class: func() layout.Class { return layout.ClassDefault }, Catalog: l.model, Space: l.model, Map: l.model, Reader: l.model, Writer: l,
		Buffers: &buffer.Pool{}, OthersReading: func(time.Time) bool { return false }, RoundDone: func(Round) {}})
	t.Cleanup(func() { c.Stop(context.Background()) })
	return l, c.Reorderer()
}

// readTwice reports two reads of a window whose blocks lie in reverse order, and returns whether the second was offered.
func readTwice(t *testing.T, o reader.Reorderer, window int) bool {
	const blocks = 1024
	r, pieces := layout.Range{Start: layout.BlockNumber(window * blocks), Count: blocks}, make([]reader.Piece, blocks)
	for i := range pieces {
		place := extent.Place{Segment: 1, Offset: layout.ShardOffset((blocks - i) * layout.BlockSize)}
		pieces[i] = reader.Piece{Extent: extent.Extent{Range: layout.Range{Start: r.Start + layout.BlockNumber(i), Count: 1}, Place: place}, At: i * layout.BlockSize}
	}
	if o.Found(t.Context(), r, pieces, true) {
		t.Fatal("the first read was offered")
	}
	offered := o.Found(t.Context(), r, pieces, true)
	if offered {
		o.Store(r, pieces, new(buffer.Pool).Get(blocks*layout.BlockSize))
	}
	synctest.Wait()
	return offered
}

func TestOffersStopOnlyWhileTheWriterStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, o := startOrderedLog(t, geometry)
		began := time.Now()
		for window := range 3 * maxOffers {
			if got, want := readTwice(t, o, window), window < maxOffers; got != want {
				t.Fatalf("window %d: offered is %v, want %v", window, got, want)
			}
		}
		if waited := time.Since(began); waited != maxOfferWait {
			t.Errorf("the reads waited for %v in all, want %v", waited, maxOfferWait)
		}
		close(l.gate)
		synctest.Wait()
		if !readTwice(t, o, 100) || l.stored != maxOffers+1 {
			t.Errorf("%d windows were stored after the stall, want %d", l.stored, maxOffers+1)
		}
	})
}

func TestReorderingResumesAfterANarrowSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, o := startOrderedLog(t, layout.Geometry{K: 3, M: 2})
		close(l.gate)
		readTwice(t, o, 0)
		if l.stored != 0 || l.open != geometry {
			t.Errorf("%d windows were stored, and the next goes to a segment of %v", l.stored, l.open)
		}
	})
}
