package oracle

import (
	"fmt"

	"strake/client/simclient"
	"strake/internal/layout"
)

// P2: after any crash, a volume equals a prefix of its write order. The metadata log records the last seq
// of that prefix, and the History determines its content, block for block.

// Opened checks that a writer starts right after the last seq that the metadata log has recorded for its
// epoch. A rollback can give a name to another volume at any time, so only the handle shows which was
// opened.
func (o *Oracle) Opened(v *simclient.Volume) *Writer {
	h := o.Volume(v.ID)
	w := h.writer(v.Epoch)
	w.opened = true
	cut, known := h.cuts[v.Epoch]
	w.LastCut, w.Acked, w.flushed = cut, cut, cut
	if !known || v.Applied() != cut || v.FlushedSeq() != cut {
		o.Fail("P2: volume %d: the writer of epoch %d starts with seq %d in its map and %d flushed; the log says %d (%v)", h.ID, v.Epoch, v.Applied(), v.FlushedSeq(), cut, known)
	}
	return w
}

// explain names the property that a wrong version breaks.
func (h *History) explain(r *Read, block layout.BlockNumber, got, want uint64) string {
	view, upTo := latest, r.v.Applied()
	if r.w != nil {
		view = r.w.epoch
	}
	what := "P2: the content is no prefix of the write order"
	for _, v := range h.blocks[block] {
		if v.number == got && got != 0 && !h.visible(v, view) {
			what = fmt.Sprintf("P4: a stripe of epoch %d (seq %d) that was cut off is readable", v.epoch, v.seq)
		}
	}
	for _, v := range h.blocks[block] {
		if w := h.Writers[v.epoch]; v.number == want && w != nil && v.seq <= w.durable && h.visible(v, view) {
			what = fmt.Sprintf("P1: seq %d of epoch %d was flushed and does not read back", v.seq, v.epoch)
		}
	}
	return fmt.Sprintf("%s: volume %d, block %d, view of epoch %d up to seq %d: got version %d, want %d; history %v",
		what, h.ID, block, r.v.Epoch, upTo, got, want, h.blocks[block])
}
