package rebuild

import (
	"bytes"
	"context"
	"slices"

	"strake/internal/erasure"
	"strake/internal/layout"
	"strake/proto/blocksum"
	"strake/proto/blocksum/mismatch"
	"strake/proto/stripe"
)

// A wrong block can match its CRC, and even its hash if the hash was added after the damage. It can then be
// detected only by comparing it with the rest of its row: the blocks at the same offset in the other
// shards. A row is correct if its blocks form one code word that matches the header's CRCs. A block is the
// culprit of a wrong row if it is the only block whose replacement makes the row correct.

// rowFault is a row whose blocks match their checksums, but are inconsistent with each other.
type rowFault struct {
	row     int
	culprit layout.ShardIndex
	right   []byte // the culprit's correct content; nil if there is no culprit
}

// faults returns the wrong rows among those that have enough blocks to be checked.
func (r *rows) faults(coder *erasure.Coder) (list []rowFault, _ error) {
	needs := r.header.Shape.Data.Count()
	for row := range r.blocks {
		good := r.good(row)
		if good.Count() < needs {
			continue
		}
		word, err := r.codeWord(coder, row, good)
		if err != nil {
			return nil, err
		}
		if word != nil {
			continue
		}
		fault, candidates := rowFault{row: row}, 0
		for m := good; m != 0 && good.Count() > needs; m &= m - 1 {
			s, _ := m.Nth(0)
			if word, err = r.codeWord(coder, row, good.Without(s)); err != nil {
				return nil, err
			}
			if word != nil {
				fault.culprit, fault.right = s, word[s]
				candidates++
			}
		}
		if candidates != 1 {
			fault = rowFault{row: row}
		}
		list = append(list, fault)
	}
	return list, nil
}

// codeWord returns the whole row, indexed by shard, if the blocks of the given shards are part of a correct
// row. Otherwise it returns nil.
func (r *rows) codeWord(coder *erasure.Coder, row int, shards layout.Mask) ([][]byte, error) {
	h, from := r.header, shards
	for from.Count() > h.Shape.Data.Count() {
		last, _ := from.Nth(from.Count() - 1)
		from = from.Without(last)
	}
	word, want := slices.Clone(r.blocks[row]), h.Participants()&^from
	for m := want; m != 0; m &= m - 1 {
		s, _ := m.Nth(0)
		word[s] = make([]byte, layout.BlockSize)
	}
	if err := coder.Reconstruct(word, from, h.Geometry.DataMask()&^h.Shape.Data, want); err != nil {
		return nil, err
	}
	for m := want; m != 0; m &= m - 1 {
		s, _ := m.Nth(0)
		if stripe.BlockCRC(word[s]) != h.UnitCRCs(s)[row] || shards.Has(s) && !bytes.Equal(word[s], r.blocks[row][s]) {
			return nil, nil
		}
	}
	return word, nil
}

// readAll reads the units of a batch that have not been tried yet, from every source that answers.
func (t *operation) readAll(ctx context.Context, batch []*stripeFetch) error {
	var reads []func()
	for _, src := range t.sources {
		list := slices.DeleteFunc(slices.Clone(batch), func(w *stripeFetch) bool {
			return w.header.Shape.Unit == 0 || !(w.header.Participants() &^ w.tried).Has(src.ref.Shard)
		})
		if len(list) > 0 && !src.failed {
			reads = append(reads, func() { t.read(ctx, src, list) })
		}
	}
	t.Together(reads)
	return ctx.Err()
}

// rowFaults returns the wrong rows of a stripe whose units have been read. If all data units are present,
// differing holds the shards whose parity does not match the data.
func (t *operation) rowFaults(w *stripeFetch) (faults []rowFault, differing layout.Mask, _ error) {
	coder, err := t.Coders.For(t.spec.Geometry)
	if err != nil {
		return nil, 0, err
	}
	if w.header.Shape.Data&^w.present() == 0 {
		encoded := stripeFetch{sealed: w.sealed, units: slices.Clone(w.units), have: w.header.Shape.Data}
		parity := t.spec.Geometry.ParityMask()
		if err := t.encode(&encoded, parity); err != nil {
			return nil, 0, err
		}
		for m := parity; m != 0; m &= m - 1 {
			s, _ := m.Nth(0)
			if !bytes.Equal(w.units[s], encoded.units[s]) && (w.units[s] != nil || !unitMatches(w.header, s, encoded.units[s])) {
				differing = differing.With(s)
			}
		}
		if differing == 0 {
			return nil, 0, nil
		}
	}
	faults, err = w.goodBlocks().faults(coder)
	return faults, differing, err
}

// keepOwnBlocks puts the target's blocks that match their checksums back into its decoded unit. If one of them
// differs from the decoded block, the fault may be in a source, and the target may hold the only correct
// copy.
func (t *operation) keepOwnBlocks(w *stripeFetch) {
	target := t.spec.Key.Shard
	own, decoded := w.damagedUnits[target], w.units[target]
	for row := range len(own) / layout.BlockSize {
		block := blockOf(own, row)
		if bytes.Equal(block, blockOf(decoded, row)) || stripe.BlockCRC(block) != w.header.UnitCRCs(target)[row] {
			continue
		}
		copy(blockOf(decoded, row), block)
		t.disputed = true
		first := blocksum.Place{ShardKey: t.spec.Key, Offset: w.header.Offset}
		t.Device.record(mismatch.Unknown, first.Plus(row), "rebuild: a block that matches its checksums differs from its decode")
	}
}

// correctRows replaces the target's blocks that are the culprits of their rows. It runs after readOwn.
func (t *operation) correctRows(ctx context.Context, batch []*stripeFetch) error {
	if err := t.readAll(ctx, batch); err != nil {
		return err
	}
	target := t.spec.Key.Shard
	for _, w := range batch {
		w.have = w.present()
		if !w.done {
			continue
		}
		faults, _, err := t.rowFaults(w)
		if err != nil {
			return err
		}
		for _, f := range faults {
			if f.right != nil && f.culprit == target {
				copy(blockOf(w.units[target], f.row), f.right)
				w.done = false
				t.Device.record(mismatch.Stored, blocksum.Place{ShardKey: t.spec.Key, Offset: w.header.Offset}.Plus(f.row), "repair: the other shards contradict the block")
			}
		}
	}
	return nil
}
