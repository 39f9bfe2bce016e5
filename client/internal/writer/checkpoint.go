package writer

import (
	"context"
	"slices"
	"time"

	"strake/client/internal/extent"
	"strake/client/internal/session"
	"strake/client/internal/volmap"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/plantedbug"
	"strake/internal/task"
	"strake/proto/pb"
)

var (
	// checkpointRetry paces the attempts of one map checkpoint.
	checkpointRetry = task.Backoff{First: 50 * time.Millisecond, Tries: 5}
	// checkpointBackoff paces the background checkpoints after one that failed.
	checkpointBackoff = task.Backoff{First: time.Second, Max: 30 * time.Second}
)

// checkpointer is the state that outlasts one map checkpoint.
type checkpointer struct {
	roots *volmap.Roots
	slot  *task.Semaphore // held during a checkpoint
	due   chan struct{}
}

// checkIfCheckpointDue wakes checkpointWhenDue if enough has changed. The caller holds the lock.
func (w *Writer) checkIfCheckpointDue() {
	if d := w.m.Dirty(); d.Due() || d.Headers >= w.cfg.MapHeaders {
		task.Notify(w.checkpoints.due)
	}
}

// checkpointWhenDue writes the background checkpoints until the writer is aborted.
func (w *Writer) checkpointWhenDue() {
	for failures := 0; w.rt.Wait(w.ctx, w.checkpoints.due) == nil; {
		if err := w.checkpoint(w.ctx, 0); err == nil {
			failures = 0
		} else if w.ctx.Err() == nil {
			w.session.Log.Warn("map checkpoint failed", "volume", w.cfg.Lease.Volume, "err", err)
			failures++
			_ = w.rt.Sleep(w.ctx, checkpointBackoff.Delay(failures)) // the loop's condition checks the context
		}
	}
}

// MovePages makes the next checkpoint rewrite the map pages in some map segments. With flat,
// its root also says that the volume no longer needs its ancestors.
func (w *Writer) MovePages(segments []layout.SegmentID, flat bool) {
	w.checkpoints.roots.MovePages(segments, flat)
}

// Checkpoint writes the map and has its root recorded. If ctx ends first, the checkpoint
// continues, because the writer must learn whether the root was recorded.
func (w *Writer) Checkpoint(ctx context.Context) error { return w.checkpointDetached(ctx, 0) }

func (w *Writer) checkpointDetached(ctx context.Context, minHeaders int64) error {
	return w.detached(ctx, func() error { return w.checkpoint(w.ctx, minHeaders) })
}

// detached runs a checkpoint in a task of the writer, and waits for it as long as ctx allows.
func (w *Writer) detached(ctx context.Context, checkpoint func() error) error {
	var result error
	done := make(chan struct{})
	if !w.tasks.Go(func() {
		result = checkpoint()
		close(done)
	}) {
		return errs.New(errs.Closed, "write the extent map", "the writer has stopped")
	}
	if err := w.rt.Wait(ctx, done); err != nil {
		return errs.Wrap(err, "wait for a map root")
	}
	return result
}

// checkpoint waits for a checkpoint in progress, and then writes one if at least minHeaders
// stripes are not covered. It starts again if a server fails meanwhile.
func (w *Writer) checkpoint(ctx context.Context, minHeaders int64) error {
	if err := w.acquireCheckpointSlot(ctx); err != nil {
		return err
	}
	defer w.checkpoints.slot.Release()
	if w.dirtyHeaders() < minHeaders {
		return nil
	}
	return errs.Wrap(checkpointRetry.Retry(ctx, w.rt, func() (retry bool, err error) {
		err = w.tryCheckpoint(ctx, nil)
		if kind := errs.KindOf(err); kind == errs.StaleEpoch || kind == errs.LeaseLost {
			w.Lose(err)
			return false, err
		}
		w.m.Lock()
		defer w.m.Unlock()
		return err != nil && w.pages.ended == nil && w.err == nil, err
	}), "write the extent map")
}

func (w *Writer) acquireCheckpointSlot(ctx context.Context) error {
	return errs.Wrap(w.checkpoints.slot.Acquire(ctx), "wait for the map checkpoint in progress")
}

func (w *Writer) dirtyHeaders() int64 {
	w.m.Lock()
	defer w.m.Unlock()
	return w.m.Dirty().Headers
}

// tryCheckpoint freezes the map, flushes the stripes that it covers, writes the changed pages
// and records the root. If amend is not nil, it may modify the RecordRoot request.
func (w *Writer) tryCheckpoint(ctx context.Context, amend func(*pb.RecordRootRequest)) error {
	w.m.Lock()
	w.discards = false
	w.m.Unlock()
	c, err := w.checkpoints.roots.Freeze(ctx, w.core.Appendable)
	if err != nil {
		return err
	}
	if !plantedbug.Is(plantedbug.RootBeforeFlush) {
		err = w.flushCut(ctx)
	}
	if err == nil {
		err = w.writePages(ctx, c)
	}
	if err == nil {
		err = w.recordRoot(ctx, c, amend)
	}
	if err != nil {
		w.input(func(now time.Duration) { w.maps.Abort(now, err) })
	} else {
		w.cfg.Stats.MapRoots.Add(1)
	}
	w.m.Lock()
	defer w.m.Unlock()
	if err != nil {
		w.checkpoints.roots.Aborted(c)
	}
	w.pages = pageState{ended: w.pages.ended}
	return err
}

// recordRoot repeats the call, under one command id, until its outcome is known.
func (w *Writer) recordRoot(ctx context.Context, c *extent.Checkpoint, amend func(*pb.RecordRootRequest)) error {
	request, err := w.checkpoints.roots.Request(ctx, c)
	if err != nil {
		return err
	}
	request.Command, request.Epoch = w.session.NewCommand(), uint64(w.cfg.Lease.Epoch)
	w.m.Lock()
	for _, s := range w.pages.lists {
		request.MapLists = append(request.MapLists, session.SealToPB(s))
	}
	sealing := func(id uint64) bool { return w.sealing(layout.SegmentID(id)) } // A later root retires such segments.
	request.Retired = slices.DeleteFunc(request.Retired, sealing)
	request.RetiredMap = slices.DeleteFunc(request.RetiredMap, sealing)
	w.m.Unlock()
	if amend != nil {
		amend(request)
	}
	reply, err := session.Do(ctx, w.session.Meta, pb.MetaClient.RecordRoot, request)
	w.input(func(now time.Duration) {
		if err == nil {
			w.checkpoints.roots.Committed(c, reply)
		}
		w.maps.Recorded(now, err)
	})
	return err
}

// closeMapWriter writes a last checkpoint if that is worthwhile, and seals the map segments.
// A checkpoint is always worthwhile after discards, because only a root shows the metadata service the
// garbage that they left. A checkpoint that fails costs only a longer replay.
func (w *Writer) closeMapWriter(ctx context.Context) error {
	w.m.Lock()
	discards := w.discards && w.m.Covers() > 0
	w.m.Unlock()
	if discards || w.dirtyHeaders() >= w.cfg.CloseHeaders {
		if err := w.checkpoint(ctx, 0); err != nil {
			w.session.Log.Warn("last map checkpoint failed", "volume", w.cfg.Lease.Volume, "err", err)
		}
	}
	if err := w.acquireCheckpointSlot(ctx); err != nil {
		return err
	}
	defer w.checkpoints.slot.Release()
	w.input(w.maps.Release)
	if err := w.awaitMapWriter(ctx, func() bool { return w.pages.ended != nil }); errs.KindOf(err) != errs.Closed {
		return err
	}
	return nil
}
