package cached

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/task"
	"strake/node/agent/cache"
	wire "strake/proto/agent"
)

const (
	// scanLength bounds one listing of extents, which reads the map to the end of an extent.
	scanLength = 1 << 30
	// prefetchBackoff is the wait while the cache disk is busy with other fills.
	prefetchBackoff = 20 * time.Millisecond
)

// prefetchPlan is all the stored data of a snapshot. It does not change.
type prefetchPlan struct {
	windows []Window // ascending
	runs    []Run    // shuffled
	bytes   int64
}

// storedWindows returns up to limit stored bytes from off, and the offset of the next stored byte, or the size if there is none.
func (s *Volume) storedWindows(ctx context.Context, off, limit int64) (list []Window, next int64, _ error) {
	for ; off < s.Size(); off += scanLength {
		for e, err := range s.Extents(ctx, off, min(scanLength, s.Size()-off)) {
			if err != nil {
				return nil, 0, err
			}
			n := min(e.End()-e.Offset, limit)
			if n > 0 {
				list = append(list, Window{e.Offset, e.Offset + n})
			}
			if e.Offset+n < e.End() {
				return list, e.Offset + n, nil
			}
			limit -= n
		}
	}
	return list, s.Size(), nil
}

// AppendKeys appends the keys of the slots that a window needs.
func (s *Volume) AppendKeys(ctx context.Context, keys []cache.Key, w Window) (_ []cache.Key, err error) {
	for off := w.Offset; off < w.End && err == nil; off += RunBytes {
		err = s.spans(ctx, off, min(off+RunBytes, w.End), func(_ int64, span cache.Span) {
			if len(keys) == 0 || keys[len(keys)-1] != span.Key {
				keys = append(keys, span.Key)
			}
		})
	}
	return keys, err
}

// Reserved reports whether Reserve has succeeded.
func (s *Volume) Reserved() bool { return s.plan.Load() != nil }

// Reserve passes all of a snapshot's cache keys to a callback, which checks that they fit in the cache. A
// prefetch that does not fit would evict what it had just fetched.
func (s *Volume) Reserve(ctx context.Context, reserve func([]cache.Key) error) error {
	windows, _, err := s.storedWindows(ctx, 0, s.Size())
	var keys []cache.Key
	var stored int64
	for i := 0; i < len(windows) && err == nil; i++ {
		stored += windows[i].End - windows[i].Offset
		keys, err = s.AppendKeys(ctx, keys, windows[i])
	}
	if err == nil {
		err = reserve(keys)
	}
	if err == nil {
		// An earlier plan stays, because a caller may hold a position in it.
		s.plan.CompareAndSwap(nil, &prefetchPlan{windows, Shuffled(Runs(windows)), stored})
	}
	return err
}

// Prefetch stores up to limit bytes of a snapshot's data from off in the cache. Reserve must have succeeded.
func (s *Volume) Prefetch(ctx context.Context, class string, off, limit int64) (wire.Prefetched, error) {
	windows, next, err := s.storedWindows(ctx, off, limit)
	if err != nil {
		return wire.Prefetched{}, err
	}
	done, err := s.Fill(ctx, class, slices.Concat(Shuffled(Runs(windows))...))
	done.Next, done.TotalBytes = next, s.plan.Load().bytes
	return done, err
}

// PrefetchShuffled is Prefetch in a random order of the whole snapshot. It rounds limit up to whole runs. position and the
// result's Next count runs, except that Next is the snapshot's size at the end.
func (s *Volume) PrefetchShuffled(ctx context.Context, class string, position, limit int64) (wire.Prefetched, error) {
	plan := s.plan.Load()
	end := int64(len(plan.runs))
	var windows []Window
	for ; position < end && limit > 0; position++ {
		windows = append(windows, plan.runs[position]...)
		limit -= RunBytes
	}
	done, err := s.Fill(ctx, class, windows)
	done.Next, done.TotalBytes = position, plan.bytes
	if position >= end {
		done.Next = s.Size()
	}
	return done, err
}

// Fill stores some windows in the cache. Its result counts the bytes that were already cached, and those
// that it has fetched.
func (s *Volume) Fill(ctx context.Context, class string, windows []Window) (done wire.Prefetched, err error) {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(RunsInFlight)
	for _, w := range windows {
		for off := w.Offset; off < w.End && err == nil; off += RunBytes {
			var missing []piece
			var cached int64
			missing, cached, err = s.awaitFills(ctx, off, min(off+RunBytes, w.End))
			done.CachedBytes += cached
			for _, p := range missing {
				done.FetchedBytes += int64(p.span.Len())
			}
			group.Go(func() error { return s.fill(ctx, class, missing) })
		}
	}
	return done, cmp.Or(group.Wait(), err)
}

// awaitFills is like beginFills, but waits while the cache disk is busy.
func (s *Volume) awaitFills(ctx context.Context, off, end int64) (missing []piece, cached int64, err error) {
	for {
		missing, cached, err = s.beginFills(ctx, off, end)
		if !errors.Is(err, errs.Overloaded) || task.Real.Sleep(ctx, prefetchBackoff) != nil {
			return missing, cached, err
		}
	}
}

// beginFills returns the pieces of a window that are not cached, and the number of bytes that are cached.
func (s *Volume) beginFills(ctx context.Context, off, end int64) (missing []piece, cached int64, err error) {
	var refused error
	err = s.spans(ctx, off, end, func(off int64, span cache.Span) {
		if refused != nil {
			return
		}
		p := piece{Range: client.Range{Offset: off}, span: span}
		p.fill, refused = s.store.Prefetch(s.reader, span)
		if p.fill != nil {
			missing = append(missing, p)
		} else {
			cached += int64(span.Len())
		}
	})
	if err = errors.Join(err, refused); err != nil {
		for _, p := range missing {
			p.fill.Abort()
		}
		return nil, 0, err
	}
	return missing, cached, nil
}

// fill fetches pieces and waits until they are on the cache disk.
func (s *Volume) fill(ctx context.Context, class string, pieces []piece) error {
	err := s.fetch(ctx, class, pieces)
	for i := 0; err == nil && i < len(pieces); i++ {
		err = pieces[i].fill.Wait(ctx)
	}
	return err
}
