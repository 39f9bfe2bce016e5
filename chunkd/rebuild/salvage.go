package rebuild

import (
	"context"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/stripe"
)

// maxUnreadable is the number of consecutive unreadable blocks after which a source is no longer
// read block by block. Such a source has lost more than a few sectors.
const maxUnreadable = 1024

// keepDamaged keeps a unit with corrupt blocks, so that salvage can use its good ones.
func (t *operation) keepDamaged(w *stripeFetch, shard layout.ShardIndex, unit []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if w.damagedUnits == nil {
		w.damagedUnits = map[layout.ShardIndex][]byte{}
	}
	w.damagedUnits[shard] = unit
}

// rows holds the blocks of a stripe that match their checksums. A row is the blocks at one offset in all
// shards.
type rows struct {
	header *stripe.Header
	blocks [][][]byte // by row and shard
}

func newRows(h *stripe.Header) *rows {
	r := &rows{header: h, blocks: make([][][]byte, h.Shape.Unit/layout.BlockSize)}
	for i := range r.blocks {
		r.blocks[i] = make([][]byte, h.Geometry.Shards())
	}
	return r
}

// goodBlocks returns the blocks that match their checksums, of all units that have been read.
func (w *stripeFetch) goodBlocks() *rows {
	r := newRows(w.header)
	for s, unit := range w.units {
		r.add(layout.ShardIndex(s), 0, unit)
		r.add(layout.ShardIndex(s), 0, w.damagedUnits[layout.ShardIndex(s)])
	}
	return r
}

// add takes a shard's blocks, starting at row, and keeps those that match their checksums.
func (r *rows) add(shard layout.ShardIndex, row int, blocks []byte) {
	for i := range len(blocks) / layout.BlockSize {
		if b := blockOf(blocks, i); stripe.BlockCRC(b) == r.header.UnitCRCs(shard)[row+i] {
			r.blocks[row+i][shard] = b
		}
	}
}

// good returns the shards that have a verified block in a row.
func (r *rows) good(row int) (m layout.Mask) {
	for s, b := range r.blocks[row] {
		if b != nil {
			m = m.With(layout.ShardIndex(s))
		}
	}
	return m
}

// salvage decodes the target's unit row by row, as a reader does. Damage in more than m units loses
// nothing unless it is in the same row. Rows that cannot be decoded become w.holes, if the job
// allows that and every source has answered.
func (t *operation) salvage(ctx context.Context, w *stripeFetch) ([]byte, error) {
	r, target := t.collect(ctx, w), t.spec.Key.Shard
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	unit := t.memory.bytes(int(w.header.Shape.Unit))
	for row := range r.blocks {
		done, err := t.reconstructRow(w, r, row, blockOf(unit, row))
		switch {
		case err != nil:
			return nil, err
		case done:
		case t.partial && w.unanswered == 0:
			w.holes = append(w.holes, row)
		default:
			return nil, r.lost(row, target)
		}
	}
	if len(w.holes) > 0 && t.firstHole == nil {
		t.firstHole = r.lost(w.holes[0], target)
	}
	return unit, nil
}

// lost says why a row cannot be decoded.
func (r *rows) lost(row int, target layout.ShardIndex) error {
	h := r.header
	if good, needs := r.good(row).Count(), h.Shape.Data.Count(); good < needs {
		return errs.New(errs.Unavailable, "", "stripe %d of segment %d: %d good blocks of %d in row %d", h.Seq, h.Segment, good, needs, row)
	}
	return errs.New(errs.Corrupt, "", "stripe %d of segment %d: data and parity disagree in row %d, so shard %d cannot be decoded", h.Seq, h.Segment, row, target)
}

// collect gathers every good block of a stripe: from sources not read yet, from around
// unreadable sectors, and from older generations.
func (t *operation) collect(ctx context.Context, w *stripeFetch) *rows {
	for _, src := range t.order(w) {
		t.read(ctx, src, []*stripeFetch{w})
	}
	r := w.goodBlocks()
	if w.ownUnreadable {
		t.ownBlocks(ctx, t.ref(), r)
	}
	for _, src := range w.unreadable {
		if !t.readBlocks(ctx, src, r) {
			w.unanswered = w.unanswered.With(src.ref.Shard)
		}
	}
	for _, src := range t.copies {
		if src.failed || !w.header.Participants().Has(src.ref.Shard) {
			continue
		}
		unit := t.memory.bytes(int(w.header.Shape.Unit))
		if err := t.readRanges(ctx, src, []*stripeFetch{w}, unit); err == nil {
			r.add(src.ref.Shard, 0, unit)
		} else {
			src.failed = errs.KindOf(err) != errs.Corrupt || !t.readBlocks(ctx, src, r)
		}
	}
	return r
}

// readBlocks reads a source's unit block by block, and reports whether it answered.
func (t *operation) readBlocks(ctx context.Context, src *source, r *rows) (answered bool) {
	unit := t.memory.bytes(int(r.header.Shape.Unit))
	for row := 0; row < len(r.blocks) && src.refused < maxUnreadable; row++ {
		one := []frame.ReadRange{{Offset: r.header.Offset + layout.ShardOffset(row*layout.BlockSize), Length: layout.BlockSize}}
		switch err := t.Remote.Read(ctx, src.addr, src.ref, one, blockOf(unit, row)); {
		case err == nil:
			r.add(src.ref.Shard, row, blockOf(unit, row))
			src.refused = 0
			t.readBytes += layout.BlockSize
		case errs.KindOf(err) == errs.Corrupt:
			src.refused++
		default:
			return absent(err)
		}
	}
	return true
}

// ownBlocks reads a unit on the target's device block by block, and reports whether the
// device answered for each of them.
func (t *operation) ownBlocks(ctx context.Context, ref frame.ShardRef, r *rows) (answered bool) {
	unit := t.memory.bytes(int(r.header.Shape.Unit))
	for row := range r.blocks {
		switch err := t.readOwnBlocks(ctx, ref, r.header.Offset+layout.ShardOffset(row*layout.BlockSize), blockOf(unit, row)); {
		case err == nil:
			r.add(ref.Shard, row, blockOf(unit, row))
		case errs.KindOf(err) != errs.Corrupt:
			return absent(err)
		}
	}
	return true
}

// reconstructRow puts the target's block of a row into dst. Parity may match its checksum and
// still not be the encoding of the data, so each choice of parity blocks is tried until the
// result matches its own checksum.
func (t *operation) reconstructRow(w *stripeFetch, r *rows, row int, dst []byte) (done bool, _ error) {
	target, good := t.spec.Key.Shard, r.good(row)
	if good.Has(target) {
		copy(dst, r.blocks[row][target])
		return true, nil
	}
	coder, err := t.Coders.For(t.spec.Geometry)
	if err != nil {
		return false, err
	}
	parity := good & t.spec.Geometry.ParityMask()
	for some := parity; ; some = (some - 1) & parity {
		if from := good&^parity | some; from.Count() == w.needs() {
			blocks := slices.Clone(r.blocks[row])
			blocks[target] = dst
			if err := coder.Reconstruct(blocks, from, w.zero(), layout.Mask(0).With(target)); err != nil {
				return false, err
			}
			if stripe.BlockCRC(dst) == w.header.UnitCRCs(target)[row] {
				return true, nil
			}
		}
		if some == 0 {
			return false, nil
		}
	}
}

func blockOf(unit []byte, row int) []byte { return unit[row*layout.BlockSize:][:layout.BlockSize] }
