package agent

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/client/agent/internal/cache"
	"strake/internal/errs"
	"strake/internal/task"
	wire "strake/proto/agent"
)

const (
	// A prefetch reads prefetchDepth windows of prefetchWindow bytes at a time.
	prefetchWindow = 8 << 20
	prefetchDepth  = 4
	// scanLength bounds one listing of extents, which reads the map to the end of an extent.
	scanLength = 1 << 30
	// prefetchBackoff is the wait while the cache disk is busy with other fills.
	prefetchBackoff = 20 * time.Millisecond
)

// windows visits up to limit stored bytes from off, at most prefetchWindow at a time. It
// returns the offset of the next stored byte, or the size if there is none.
func (s *cachedSnapshot) windows(ctx context.Context, off, limit int64, visit func(off, end int64) error) (next int64, err error) {
	for ; off < s.Size(); off += scanLength {
		for e, err := range s.Extents(ctx, off, min(scanLength, s.Size()-off)) {
			for at := e.Offset; err == nil && at < e.End(); {
				if limit == 0 {
					return at, nil
				}
				n := min(prefetchWindow, e.End()-at, limit)
				err = visit(at, at+n)
				at, limit = at+n, limit-n
			}
			if err != nil {
				return 0, err
			}
		}
	}
	return s.Size(), nil
}

// reserve checks that the whole snapshot fits in the cache, and optionally pins it.
// A prefetch of more than fits would evict what it had just fetched.
func (s *cachedSnapshot) reserve(ctx context.Context, pin bool, share cache.Share) error {
	if !pin && s.stored.Load() > 0 {
		return nil
	}
	var keys []cache.Key
	var stored int64
	_, err := s.windows(ctx, 0, s.Size(), func(off, end int64) error {
		stored += end - off
		return s.spans(ctx, off, end, func(_ int64, span cache.Span) {
			if len(keys) == 0 || keys[len(keys)-1] != span.Key {
				keys = append(keys, span.Key)
			}
		})
	})
	if err != nil {
		return err
	}
	reserve := s.store.Fits
	if pin {
		reserve = func(p cache.Pin) error { return s.store.PinWithin(p, share) }
	}
	if err = reserve(cache.NewPin(pinPrefix(s.tenant)+s.Name(), keys)); err == nil {
		s.stored.Store(stored)
	}
	return err
}

// prefetch stores up to limit bytes of data from off in the cache.
func (s *cachedSnapshot) prefetch(ctx context.Context, class string, off, limit int64) (wire.Prefetched, error) {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(prefetchDepth)
	done := wire.Prefetched{TotalBytes: s.stored.Load()}
	next, err := s.windows(ctx, off, limit, func(off, end int64) error {
		for {
			missing, cached, err := s.beginFills(ctx, off, end)
			if errors.Is(err, errs.Overloaded) && task.Real.Sleep(ctx, prefetchBackoff) == nil {
				continue
			}
			done.CachedBytes += cached
			for _, p := range missing {
				done.FetchedBytes += int64(p.span.Len())
			}
			group.Go(func() error { return s.fill(ctx, class, missing) })
			return err
		}
	})
	if failed := group.Wait(); failed != nil {
		err = failed
	}
	done.Next = next
	return done, err
}

// beginFills returns the pieces of a window that are not cached, and the bytes that are.
func (s *cachedSnapshot) beginFills(ctx context.Context, off, end int64) (missing []piece, cached int64, err error) {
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
func (s *cachedSnapshot) fill(ctx context.Context, class string, pieces []piece) error {
	err := s.fetch(ctx, class, pieces)
	for i := 0; err == nil && i < len(pieces); i++ {
		err = pieces[i].fill.Wait(ctx)
	}
	return err
}
