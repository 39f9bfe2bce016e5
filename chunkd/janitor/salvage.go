package janitor

import (
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/stripe"
)

// keepFlawed keeps a unit that has wrong blocks, for its others.
func (t *task) keepFlawed(w *wanted, shard layout.ShardIndex, unit []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if w.flawed == nil {
		w.flawed = map[layout.ShardIndex][]byte{}
	}
	w.flawed[shard] = unit
}

// salvage makes a unit of a stripe that has too few whole ones, row by row, as a reader
// does: rot in more than m units loses nothing unless it meets in a row.
func (t *task) salvage(w *wanted, target layout.ShardIndex) ([]byte, error) {
	coder, err := t.Coders.For(t.spec.Geometry)
	if err != nil {
		return nil, err
	}
	unit := t.memory.bytes(int(w.header.Shape.Unit))
	for row := range len(unit) / layout.BlockSize {
		blocks, good := w.row(row)
		switch {
		case good.Has(target):
			copy(blockOf(unit, row), blocks[target])
		case good.Count() < w.needs():
			return nil, errs.New(errs.Unavailable, "", "stripe %d of segment %d: %d good blocks of %d in row %d", w.header.Seq, w.header.Segment, good.Count(), w.needs(), row)
		default:
			blocks[target] = blockOf(unit, row)
			if err := coder.Reconstruct(blocks, good, w.zero(), layout.Mask(0).With(target)); err != nil {
				return nil, err
			}
		}
	}
	return unit, w.cameOut(target, unit)
}

// row gives the blocks of a row that have their checksums, by shard.
func (w *wanted) row(row int) (blocks [][]byte, good layout.Mask) {
	blocks = make([][]byte, len(w.units))
	for i, unit := range w.units {
		s := layout.ShardIndex(i)
		if unit == nil {
			unit = w.flawed[s]
		}
		if unit != nil && stripe.BlockCRC(blockOf(unit, row)) == w.header.UnitCRCs(s)[row] {
			blocks[s], good = blockOf(unit, row), good.With(s)
		}
	}
	return blocks, good
}

func blockOf(unit []byte, row int) []byte { return unit[row*layout.BlockSize:][:layout.BlockSize] }
