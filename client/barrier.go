package client

import (
	"context"
	"time"

	"strake/internal/errs"
	"strake/internal/planted"
	"strake/proto/pb"
)

const (
	// barrierTimeout bounds the flush for a barrier: who asked waits no longer.
	barrierTimeout = 5 * time.Second
	// barrierRoot bounds the wait for a map root before it.
	barrierRoot = 2 * time.Second
)

// barrier flushes, and tells the metadata service up to which seq all is durable.
// No answer makes it name this client to who wants the snapshot. With root a map root
// is written first, if many headers came since the last: else everybody who opens the
// tag replays them. One that takes long is not waited for.
func (w *writer) barrier(id uint64, root bool) {
	ctx, cancel := context.WithTimeout(w.life, barrierTimeout)
	defer cancel()
	if root {
		w.rootSoon(ctx)
	}
	var err error
	if !planted.Is(planted.BarrierUnflushed) {
		err = w.flush(newCompletion(), true).Wait(ctx)
	}
	if err == nil {
		w.v.mu.Lock()
		request := &pb.AnswerBarrierRequest{Session: uint64(w.lease.SessionID), Volume: uint64(w.lease.Volume),
			Barrier: id, Epoch: uint64(w.lease.Epoch), Seq: uint64(w.core.FlushedSeq())}
		if planted.Is(planted.BarrierUnflushed) {
			request.Seq = uint64(w.core.Acked())
		}
		w.v.mu.Unlock()
		err = w.v.cell.session.Meta.Do(ctx, func(ctx context.Context, m pb.MetaClient) error {
			_, err := m.AnswerBarrier(ctx, request)
			return err
		})
	}
	if err != nil && w.life.Err() == nil {
		w.v.cell.cfg.Logger.Warn("snapshot barrier not answered", "volume", w.v.id, "err", err)
	}
}

// rootSoon writes a map root, if it is worth while, and waits for it for barrierRoot.
func (w *writer) rootSoon(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, barrierRoot)
	defer cancel()
	if err := w.root(ctx, w.v.cell.cfg.Tuning.CloseHeaders); err != nil && ctx.Err() == nil && w.life.Err() == nil {
		w.v.cell.cfg.Logger.Warn("no map root before a tag", "volume", w.v.id, "err", err)
	}
}

// root has a map root recorded if at least so many headers came since the last one; one
// that is being written counts. The root's outcome must be known: when ctx ends, only
// the wait for it does.
func (w *writer) root(ctx context.Context, headers int64) error {
	made := make(chan error, 1)
	if !w.calls.Go(func() { made <- w.mapper.checkpointAbove(w.life, headers) }) {
		return errs.New(errs.Closed, "write the extent map", "the writer has stopped")
	}
	select {
	case err := <-made:
		return err
	case <-ctx.Done():
		return errs.Wrap(ctx.Err(), "wait for a map root")
	}
}
