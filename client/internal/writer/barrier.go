package writer

import (
	"context"
	"time"

	"strake/client/internal/session"
	"strake/internal/plantedbug"
	"strake/proto/pb"
)

// barrierRootTimeout bounds the part of a barrier that is spent waiting for a map checkpoint.
const barrierRootTimeout = 2 * time.Second

// Barrier answers a snapshot barrier in the background: it flushes, and reports the flushed
// seq to the metadata service. With root it first writes a map checkpoint if many stripes are
// not covered, because every client that opens the tag would have to replay them.
func (w *Writer) Barrier(id uint64, root bool) {
	w.tasks.Go(func() {
		ctx, cancel := w.rt.WithTimeout(w.ctx, session.BarrierTimeout)
		defer cancel()
		if root {
			w.checkpointForTag(ctx)
		}
		if err := w.answerBarrier(ctx, id); err != nil && w.ctx.Err() == nil {
			w.session.Log.Warn("snapshot barrier not answered", "volume", w.cfg.Lease.Volume, "err", err)
		}
	})
}

// checkpointForTag writes a map checkpoint if one is worthwhile, but waits for at most barrierRootTimeout.
func (w *Writer) checkpointForTag(ctx context.Context) {
	ctx, cancel := w.rt.WithTimeout(ctx, barrierRootTimeout)
	defer cancel()
	if err := w.checkpointDetached(ctx, w.cfg.CloseHeaders); err != nil && ctx.Err() == nil {
		w.session.Log.Warn("no map root before a tag", "volume", w.cfg.Lease.Volume, "err", err)
	}
}

func (w *Writer) answerBarrier(ctx context.Context, id uint64) error {
	_, seq, _ := w.Seqs()
	if !plantedbug.Is(plantedbug.BarrierUnflushed) {
		if err := w.FlushAll(ctx); err != nil {
			return err
		}
		_, _, seq = w.Seqs()
	}
	l := w.cfg.Lease
	request := &pb.AnswerBarrierRequest{Session: uint64(l.SessionID), Volume: uint64(l.Volume), Barrier: id, Epoch: uint64(l.Epoch), Seq: uint64(seq)}
	_, err := session.Do(ctx, w.session.Meta, pb.MetaClient.AnswerBarrier, request)
	return err
}
