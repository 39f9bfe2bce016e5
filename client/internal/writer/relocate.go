package writer

import (
	"context"
	"slices"
	"time"

	"strake/client/internal/buffer"
	"strake/client/internal/extent"
	"strake/client/internal/gc/clean"
	"strake/client/internal/volmap"
	"strake/client/internal/writer/write"
	"strake/internal/layout"
	"strake/proto/stripe"
)

const waitForRelocation = "memory for relocated blocks"

// Relocate appends a batch of live blocks to the log again, for garbage collection, and
// releases buf, which holds their data. At the moment when the batch gets its place in the
// log, Relocate drops the blocks that a write or discard has replaced. It also drops those for
// which the segment has no room, which happens only if the segment was replaced after RelocationRoom.
// It returns how many blocks remain and, if there are any, a function that waits until they
// are acknowledged. The batch must have its hashes, from clean.Hash.
func (w *Writer) Relocate(ctx context.Context, list []clean.Live, buf *buffer.Buffer) (moved layout.BlockCount, wait func(context.Context) error, err error) {
	defer buf.Release()
	c := w.cfg.Shared.completion()
	for try := 0; ; try++ {
		var need []extent.PageRef
		err = w.waitUntil(ctx, waitForRelocation, func() (bool, error) {
			_, room, ready, err := w.core.RelocationRoom(w.now())
			if err != nil || !ready {
				return false, err
			}
			moved, need = w.admitRelocation(list, room, buf, c)
			return true, nil
		}, nil)
		if moved > 0 {
			return moved, func(ctx context.Context) error { return w.Await(ctx, c) }, err
		}
		if err != nil || len(need) == 0 || try == volmap.PageTries {
			return 0, nil, err
		}
		if err := w.cfg.Map.LoadPages(ctx, need); err != nil {
			return 0, nil, err
		}
	}
}

// admitRelocation gives the core the blocks of a batch that are still live, or returns the map pages to
// load first. The caller holds the lock.
func (w *Writer) admitRelocation(list []clean.Live, room layout.BlockCount, buf *buffer.Buffer, c *Completion) (moved layout.BlockCount, need []extent.PageRef) {
	live := make([][]layout.Range, len(list))
	for i, e := range list {
		var missing []extent.PageRef
		live[i], missing = w.m.StillLive(e.Extent)
		need = append(need, missing...)
	}
	if len(need) > 0 {
		return 0, need // buf must stay as it is for the next attempt
	}
	var ranges []stripe.Range
	var sums []uint32
	var start layout.BlockCount // the offset of e in buf
	for i, e := range list {
		for _, r := range live[i] {
			r.Count = min(r.Count, room-moved)
			if r.Count == 0 {
				break
			}
			skip := layout.BlockCount(r.Start - e.Start)
			if start+skip != moved {
				copy(buf.Bytes[moved.Bytes():], buf.Bytes[(start + skip).Bytes():][:r.Count.Bytes()])
			}
			ranges = append(ranges, stripe.Range{Start: r.Start, Count: uint32(r.Count), Kind: stripe.Write})
			sums = append(sums, e.Hashes[skip:][:r.Count]...)
			moved += r.Count
		}
		start += e.Count
	}
	if moved == 0 {
		return 0, nil
	}
	w.lastID++
	id := write.WriteID(w.lastID)
	w.core.Relocate(w.now(), id, ranges)
	w.m.Add(volmap.Payload{ID: id, Range: stripe.Range{Count: uint32(moved), Kind: stripe.Write}, Buf: buf.Retain(), Sums: sums, Waiter: c})
	return moved, nil
}

// RelocationRoom waits for the segment that relocated blocks go to. It returns its geometry, and
// how many blocks the next batch may have.
func (w *Writer) RelocationRoom(ctx context.Context) (g layout.Geometry, room layout.BlockCount, err error) {
	err = w.waitUntil(ctx, waitForRelocation, func() (_ bool, err error) {
		g, room, _, err = w.core.RelocationRoom(w.now())
		return room > 0, err
	}, nil)
	return g, room, err
}

// RelocationDepth returns how many batches of the given size to prepare at once. The result is at least 1.
func (w *Writer) RelocationDepth(blocks layout.BlockCount) int {
	w.m.Lock()
	defer w.m.Unlock()
	return w.core.RelocationDepth(blocks)
}

// ReserveRelocation waits for a segment for relocated blocks that has at least length bytes unused in each
// shard. The segment may have less room if the cell allows no shard that long.
func (w *Writer) ReserveRelocation(ctx context.Context, length layout.ShardOffset) (g layout.Geometry, unused layout.ShardOffset, err error) {
	w.input(func(now time.Duration) { w.core.ReserveCold(now, length) })
	g, _, err = w.RelocationRoom(ctx)
	w.m.Lock()
	defer w.m.Unlock()
	return g, w.core.ColdUnused(), err
}

// Seal ends those of the segments that are open, and waits until all are sealed.
func (w *Writer) Seal(ctx context.Context, ids []layout.SegmentID) error {
	w.Vacate(ids)
	if err := w.flushCut(ctx); err != nil {
		return err
	}
	return w.awaitSeals(ctx, ids)
}

func (w *Writer) awaitSeals(ctx context.Context, ids []layout.SegmentID) error {
	return w.waitUntil(ctx, "segments to be sealed", func() (bool, error) {
		return !slices.ContainsFunc(ids, w.sealing), nil
	}, nil)
}

// sealing reports whether the writer has yet to learn that a segment's seal is recorded. Until then it repeats the seal, which
// the metadata service would refuse if the segment had been freed. The caller holds the lock.
func (w *Writer) sealing(id layout.SegmentID) bool {
	return w.core.Sealing(id) || w.pages.ended == nil && w.maps.Sealing(id)
}

// CloseCold seals the segment that relocated blocks go to.
func (w *Writer) CloseCold() { w.input(w.core.CloseCold) }
