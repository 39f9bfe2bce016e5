package gc

import (
	"cmp"
	"context"
	"slices"

	"strake/client/internal/buffer"
	"strake/client/internal/gc/clean"
	"strake/client/internal/reader"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/space/backpressure"
	"strake/internal/space/collect"
)

// relocate appends the victims' live blocks to the log. While space is short, it starts on a victim only
// after reserving a segment with room for its blocks.
func (c *Collector) relocate(ctx context.Context, r *round) (moved int64, err error) {
	for victims := r.Victims; len(victims) > 0; {
		n := len(victims)
		if r.Level >= backpressure.Short {
			g, unused, err := c.reserve(ctx, &r.Round, victims)
			if err != nil {
				return moved, err
			}
			if g.K < r.Geometry.K {
				return moved, errs.New(errs.NoSpace, "", "too few devices have room for a %v segment", r.Geometry).WithHint("delete data, or add devices")
			}
			n = collect.Next(victims, g.K, unused)
		}
		list, err := c.liveBlocks(ctx, r, victims[:n])
		if err != nil {
			return moved, err
		}
		bytes, err := c.move(ctx, r, list)
		moved += bytes
		if err != nil {
			return moved, err
		}
		victims = victims[n:]
	}
	return moved, nil
}

// reserve gets the segment for a round's next victims. While space is short, the segment must have room for
// the whole first victim.
func (c *Collector) reserve(ctx context.Context, r *collect.Round, victims []collect.Segment) (_ layout.Geometry, unused layout.ShardOffset, _ error) {
	var length layout.ShardOffset
	if r.Level >= backpressure.Short {
		length = victims[0].Length(cmp.Or(r.Geometry, c.core.Geometry).K)
	}
	return c.cfg.Writer.ReserveRelocation(ctx, length)
}

// liveBlocks lists the live blocks of victims in block order, or while space is short in the order
// in which they are stored, which is faster to read. It skips victims whose stripe headers cannot be read.
func (c *Collector) liveBlocks(ctx context.Context, r *round, victims []collect.Segment) (all []clean.Live, err error) {
	for _, id := range collect.IDs(victims) {
		list, err := c.cfg.Map.LiveIn(ctx, id)
		if err != nil {
			if err = c.skip(ctx, r, id, err); err != nil {
				return nil, err
			}
		}
		if r.Level >= backpressure.Short {
			slices.SortFunc(list, func(a, b clean.Live) int {
				return cmp.Or(cmp.Compare(a.Place.Offset, b.Place.Offset), cmp.Compare(a.Place.Index, b.Place.Index))
			})
		}
		all = append(all, list...)
	}
	if r.Level < backpressure.Short {
		slices.SortFunc(all, func(a, b clean.Live) int { return cmp.Compare(a.Start, b.Start) })
	}
	return all, nil
}

// read reads a batch, verifies its checksums and sets its hashes.
func (c *Collector) read(ctx context.Context, r *round, batch []clean.Live) (*buffer.Buffer, error) {
	if err := c.checkUndisputed(batch); err != nil {
		return nil, err
	}
	pieces, size := make([]reader.Piece, len(batch)), 0
	for i, e := range batch {
		pieces[i] = reader.Piece{Extent: e.Extent, At: size}
		size += int(e.Count.Bytes())
	}
	buf := c.cfg.Buffers.Get(size)
	err := c.cfg.Reader.Fetch(ctx, c.class(r), buffer.Vec{buf.Bytes[:size]}, pieces)
	if err == nil {
		clean.Hash(batch, buf.Bytes[:size])
	}
	switch {
	case err != nil:
	case batch[0].Sums == nil:
		clean.Sum(batch, buf.Bytes[:size])
	default:
		err = clean.Verify(batch, buf.Bytes[:size])
	}
	if err != nil {
		buf.Release()
		return nil, err
	}
	return buf, nil
}

// dropUnreadable retries, segment by segment, a batch whose read failed with cause. It skips
// the segments that fail again, and returns the batch and the rest without them.
func (c *Collector) dropUnreadable(ctx context.Context, r *round, batch, rest []clean.Live, cause error) ([]clean.Live, error) {
	seen, bad := map[layout.SegmentID]bool{}, map[layout.SegmentID]bool{}
	for _, e := range batch {
		id := e.Place.Segment
		if seen[id] {
			continue
		}
		seen[id] = true
		buf, err := c.read(ctx, r, slices.DeleteFunc(slices.Clone(batch), func(e clean.Live) bool { return e.Place.Segment != id }))
		if err == nil {
			buf.Release()
			continue
		}
		if err = c.skip(ctx, r, id, err); err != nil {
			return nil, err
		}
		bad[id] = true
	}
	if len(bad) == 0 {
		return nil, cause
	}
	return slices.DeleteFunc(slices.Concat(batch, rest), func(e clean.Live) bool { return bad[e.Place.Segment] }), nil
}

// skip leaves a victim that could not be read out of this round and the next ones. It
// returns cause if the error was not due to the victim's data, or if too many victims have failed.
func (c *Collector) skip(ctx context.Context, r *round, id layout.SegmentID, cause error) error {
	if !unreadable(errs.KindOf(cause)) {
		return cause
	}
	r.failures++
	if r.failures > collect.MaxUnreadable || ctx.Err() != nil || c.writerStopped() {
		return cause
	}
	c.core.Skip(c.cfg.RT.Now(), id, errs.KindOf(cause) == errs.Corrupt)
	c.cfg.Log.Warn("segment not cleaned: its live data is unreadable", "volume", c.cfg.Volume, "segment", id, "err", cause)
	return nil
}

// unreadable reports whether a read failed because of the data that it asked for.
func unreadable(kind errs.Kind) bool {
	switch kind {
	case errs.Corrupt, errs.Unavailable, errs.NotFound, errs.NotHere, errs.StaleGeneration, errs.Deadline:
		return true
	}
	return false
}
