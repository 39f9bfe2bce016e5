package oracle

import (
	"strake/internal/errs"
	"strake/internal/layout"
)

// P1: data that a Flush covered can be read back. This file checks that nothing which a core reported as
// flushed is ever cut off. Every read checks that the data is bit for bit the same (reads.go).

// claimFlushed checks and records a core's claim that all stripes up to seq are flushed.
func (h *History) claimFlushed(e layout.Epoch, seq layout.Seq) {
	w := h.writer(e)
	if seq > w.Acked || seq > w.LastCut {
		h.o.Fail("P1: volume %d, epoch %d: seq %d is flushed, acknowledged is %d, cut is %d", h.ID, e, seq, w.Acked, w.LastCut)
	}
	w.flushed = seq
	for _, later := range sortedIDs(h.cuts) {
		if later > e && h.cuts[later] < seq {
			h.o.Fail("P1: volume %d: seq %d of epoch %d is flushed, but epoch %d starts after seq %d", h.ID, seq, e, later, h.cuts[later])
		}
	}
}

// decide records that epoch e starts after seq cut. Any later stripes of older epochs are cut off.
func (h *History) decide(e layout.Epoch, cut layout.Seq) {
	h.o.Note("epoch starts", uint64(h.ID), uint64(e), uint64(cut))
	h.recovering = false
	h.cuts[e] = cut
	h.keeps(e, cut)
	for _, x := range sortedIDs(h.Writers) {
		if w := h.Writers[x]; x < e && w.flushed > cut && h.visible(version{epoch: x, seq: w.flushed}, e-1) {
			h.o.Fail("P1: volume %d: epoch %d starts after seq %d, but epoch %d had flushed seq %d", h.ID, e, cut, x, w.flushed)
		}
	}
}

// AnsweredWrite checks an acknowledgement: every block of the operation has a seq, and all of them are
// acknowledged, or flushed if the write was durable.
func (h *History) AnsweredWrite(w *Writer, from, count int, durable bool, err error) {
	if err != nil {
		h.Withdraw(w, from, count)
		return
	}
	reached := w.Acked
	if durable {
		reached = w.flushed
	}
	h.checkReached(w, from, from+count, reached, "acknowledged")
}

// AnsweredFlush checks a flush: all that was submitted before it is flushed.
func (h *History) AnsweredFlush(w *Writer, before int, err error) {
	h.o.Note("flush answered", uint64(h.ID), uint64(w.epoch), uint64(w.flushed), uint64(errs.KindOf(err)))
	if err == nil {
		w.durable = w.flushed
		h.checkReached(w, 0, before, w.flushed, "flushed")
	}
}

// AnsweredFlushAcked checks a flush of the acknowledged writes.
func (h *History) AnsweredFlushAcked(w *Writer, acked layout.Seq, err error) {
	if err != nil {
		return
	}
	if w.flushed < acked {
		h.o.Fail("P1: volume %d, epoch %d: a flush is done up to seq %d, but seq %d was acknowledged before it", h.ID, w.epoch, w.flushed, acked)
	}
	w.durable = max(w.durable, acked)
}

func (h *History) checkReached(w *Writer, from, to int, reached layout.Seq, what string) {
	for i := from; i < to; i++ {
		if w.refused[i] {
			continue
		}
		if i >= len(w.seqs) || w.seqs[i] > reached {
			h.o.Fail("P1: volume %d, epoch %d: block %d (version %d) was called %s, which reaches up to seq %d",
				h.ID, w.epoch, w.Submitted[i].block, w.Submitted[i].number, what, reached)
			return
		}
	}
}
