package reader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"strake/client/internal/buffer"
	"strake/client/internal/reader/read"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
)

// unreachableBackoff spaces the retries of a read that needs unreachable servers. Several
// servers may restart at once, and an application should not see that as an error.
var unreachableBackoff = task.Backoff{First: 50 * time.Millisecond, Max: time.Second, Timeout: 10 * time.Second}

// Fetch reads pieces from the chunk servers into bufs, and decodes units that are lost. It
// bypasses the map and read-ahead.
func (rd *Reader) Fetch(ctx context.Context, class layout.Class, bufs buffer.Vec, pieces []Piece) error {
	r := newRequest(class)
	defer r.free()
	for _, p := range bufs {
		r.dest.add(p)
	}
	return rd.fetch(ctx, r, pieces, false)
}

// isFollower reports whether the handle reads a volume that another client may be writing.
func (rd *Reader) isFollower() bool { return rd.Epoch == 0 && !rd.Immutable }

// fetch reads a request's pieces. With firstTry, the caller reloads the map if that may be stale.
func (rd *Reader) fetch(ctx context.Context, r *request, pieces []Piece, firstTry bool) error {
	if len(pieces) == 0 {
		return nil
	}
	f := rd.Shared.fetchers.Get().(*fetcher)
	f.reader, f.class, f.dest, f.end = rd, r.class, &r.dest, ctx.Done()
	f.mapUnchecked = firstTry && rd.isFollower()
	f.batching = f.watchdog.add(f) >= batchThreshold
	err := f.run(ctx, pieces, true)
	if err != nil && read.WrongOnce(err) {
		f.reset()
		err = f.run(ctx, pieces, true)
	}
	if errs.KindOf(err) == errs.Unavailable {
		err = f.retry(ctx, pieces, err)
	}
	f.watchdog.remove(f)
	if err != nil {
		err = f.explain(ctx, err)
	}
	if f.flat != nil {
		f.flat.Release()
	}
	f.reset()
	f.reader, f.dest, f.flat, f.end = nil, nil, nil, nil
	f.fetchers.Put(f)
	return err
}

// retry repeats a read that failed as Unavailable, for as long as read.Retry says.
func (f *fetcher) retry(ctx context.Context, pieces []Piece, err error) error {
	policy := read.Retry{NoWait: f.class == layout.ClassBackground || f.reader.Salvage}
	var until time.Time
	for waits := 0; errs.KindOf(err) == errs.Unavailable && ctx.Err() == nil; {
		if slices.ContainsFunc(f.segments, f.session.Places.Outdated) {
			f.seen |= read.Moved
		}
		switch policy.Next(f.seen) {
		case read.GiveUp:
			return err
		case read.LookUp:
			f.refreshAll(ctx)
			continue
		case read.RetryLater:
			waits++
			if waits == 1 {
				until = f.rt.Now().Add(unreachableBackoff.Timeout)
				defer f.session.BeginWait("read "+f.reader.Name, err.Error())()
			}
			if !f.sleep(ctx, unreachableBackoff.Delay(waits), until) {
				return err
			}
		}
		avoid := f.seen.Has(read.Moved)
		f.reset()
		err = f.run(ctx, pieces, avoid)
	}
	return err
}

// refreshAll looks up all segments of a failed read. The read ended at the first segment
// that failed, so it has learned nothing about the others.
func (f *fetcher) refreshAll(ctx context.Context) {
	f.ids = f.ids[:0]
	for _, s := range f.segments {
		f.ids = append(f.ids, s.ID)
	}
	_ = f.session.Places.RefreshAll(ctx, f.ids) // the read's own error is more informative
}

// sleep waits before a retry, and reports whether the read should go on.
func (f *fetcher) sleep(ctx context.Context, d time.Duration, until time.Time) bool {
	return !f.rt.Now().Add(d).After(until) && f.rt.Sleep(ctx, d) == nil &&
		f.session.Context().Err() == nil && !f.reader.closed.Load()
}

// explain turns the error of the last attempt into the error of the read.
func (f *fetcher) explain(ctx context.Context, err error) error {
	if errs.KindOf(err) == errs.Unavailable && ctx.Err() != nil { // keep the names of the servers
		err = errs.As(fmt.Errorf("%w: %w", ctx.Err(), err), errs.KindOf(ctx.Err()), "wait for the shards")
	}
	kind := errs.KindOf(err)
	if kind == errs.Deadline { // possibly too soon for a server to count as unresponsive
		for _, s := range f.segments {
			f.session.Recheck(s.ID)
		}
	}
	if read.MapMayBeStale(f.seen, kind, f.reader.isFollower()) {
		if f.reader.Files && read.Gone(f.seen, kind) {
			err = errs.As(err, errs.Corrupt, "")
		}
		return staleMap{err}
	}
	return err
}

// staleMap marks an error for which read.MapMayBeStale holds.
type staleMap struct{ error }

func (s staleMap) Unwrap() error { return s.error }

// Freed reports whether a read failed because its segment was freed, or may have been.
func Freed(err error) bool {
	if err == nil { // avoids the allocation in errors.As
		return false
	}
	return errs.KindOf(err) == errs.NotFound || errors.As(err, &staleMap{})
}
