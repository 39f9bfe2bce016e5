package gc

import (
	"cmp"
	"context"
	"slices"
	"time"

	"strake/client/internal/buffer"
	"strake/client/internal/gc/clean"
	"strake/client/internal/reader"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
)

// maxUnreadable bounds the victims that may fail in one round. If more do, the fault is
// not theirs.
const maxUnreadable = 8

// While writes depend on it, a segment that could not be read is tried again after urgentSkip,
// up to transientFailures times.
const (
	urgentSkip        = 2 * time.Second
	transientFailures = 15
)

// skipBackoff is how long a segment is skipped after its live blocks could not be read.
var skipBackoff = task.Backoff{First: time.Minute, Max: time.Hour}

// relocate appends the victims' live blocks to the log.
func (c *Collector) relocate(ctx context.Context, r *round) (moved int64, err error) {
	list, err := c.liveBlocks(ctx, r)
	if err != nil {
		return 0, err
	}
	return c.move(ctx, r, list)
}

// move appends blocks to the log. It reads each batch while the one before is in flight.
func (c *Collector) move(ctx context.Context, r *round, list []clean.Live) (moved int64, err error) {
	var inFlight func(context.Context) error
	for len(list) > 0 && err == nil {
		var room layout.BlockCount
		if _, room, err = c.cfg.Writer.RelocationRoom(ctx); err != nil {
			break
		}
		if r.urgent {
			room = min(room, c.urgentBlocks(list))
		}
		batch, blocks, rest := clean.Batch(list, min(room, c.batchBlocks()))
		if err = c.pause(ctx, r, blocks.Bytes()); err != nil {
			break
		}
		data, readErr := c.read(ctx, r, batch)
		if list = rest; readErr != nil {
			if err = readErr; !r.Reordered {
				list, err = c.dropUnreadable(ctx, r, batch, rest, readErr)
			}
			continue
		}
		n, wait, writeErr := c.cfg.Writer.Relocate(ctx, batch, data)
		r.Raced = r.Raced || writeErr == nil && n < blocks
		if err = writeErr; n > 0 {
			if moved += n.Bytes(); inFlight != nil {
				err = cmp.Or(err, inFlight(ctx))
			}
			inFlight = wait
		}
	}
	if inFlight != nil {
		err = cmp.Or(err, inFlight(ctx))
	}
	return moved, err
}

// liveBlocks lists the victims' live blocks in block order, or for an urgent round in the order
// in which they are stored, which is faster to read and empties one segment after the other.
// It skips victims whose stripe headers cannot be read.
func (c *Collector) liveBlocks(ctx context.Context, r *round) (all []clean.Live, err error) {
	for _, id := range r.victims {
		list, err := c.cfg.Map.LiveIn(ctx, id)
		if err != nil {
			if err = c.skip(ctx, id, err); err != nil {
				return nil, err
			}
		}
		if r.urgent {
			slices.SortFunc(list, func(a, b clean.Live) int {
				return cmp.Or(cmp.Compare(a.Place.Offset, b.Place.Offset), cmp.Compare(a.Place.Index, b.Place.Index))
			})
		}
		all = append(all, list...)
	}
	if !r.urgent {
		slices.SortFunc(all, func(a, b clean.Live) int { return cmp.Compare(a.Start, b.Start) })
	}
	return all, nil
}

// read reads a batch and verifies its checksums.
func (c *Collector) read(ctx context.Context, r *round, batch []clean.Live) (*buffer.Buffer, error) {
	pieces, size := make([]reader.Piece, len(batch)), 0
	for i, e := range batch {
		pieces[i] = reader.Piece{Extent: e.Extent, At: size}
		size += int(e.Count.Bytes())
	}
	buf := c.cfg.Buffers.Get(size)
	err := c.cfg.Reader.Fetch(ctx, c.class(r), buffer.Vec{buf.Bytes[:size]}, pieces)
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

// dropUnreadable reads a batch that failed with cause again, segment by segment. It skips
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
		if err = c.skip(ctx, id, err); err != nil {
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
// returns cause if that says nothing about the victim, or if too many victims have failed.
func (c *Collector) skip(ctx context.Context, id layout.SegmentID, cause error) error {
	if !unreadable(errs.KindOf(cause)) {
		return cause
	}
	if c.failures++; c.failures > maxUnreadable || ctx.Err() != nil || c.writerStopped() {
		return cause
	}
	n := c.skipped[id].failures + 1
	c.skipped[id] = skipEntry{failures: n, at: c.cfg.RT.Now(), transient: n <= transientFailures && errs.KindOf(cause) != errs.Corrupt}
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

// skipList has the segments whose live blocks could not be read. They are tried again
// later, because their servers may come back.
type skipList map[layout.SegmentID]skipEntry

type skipEntry struct {
	failures  int
	at        time.Time // of the last
	transient bool      // it is too early to give up on it
}

// filter returns a copy of list without the segments that are skipped now. One without live
// blocks needs no read.
func (l skipList) filter(list []clean.Segment, now time.Time, urgent bool) []clean.Segment {
	return slices.DeleteFunc(slices.Clone(list), func(s clean.Segment) bool {
		e, skipped := l[s.ID]
		if !skipped || s.Live == 0 && !s.Compact {
			return false
		}
		if urgent && e.transient {
			return now.Sub(e.at) < urgentSkip
		}
		return now.Sub(e.at) < skipBackoff.Delay(e.failures)
	})
}

// readable returns a copy of list without the segments for which no writer should wait.
func (l skipList) readable(list []clean.Segment) []clean.Segment {
	return slices.DeleteFunc(slices.Clone(list), func(s clean.Segment) bool {
		e, skipped := l[s.ID]
		return skipped && !e.transient && (s.Live > 0 || s.Compact)
	})
}
