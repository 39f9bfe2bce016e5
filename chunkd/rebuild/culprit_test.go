package rebuild

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"strake/chunkd/store"
	"strake/internal/erasure"
	"strake/internal/layout"
	"strake/proto/blocksum/selfsum"
	"strake/proto/stripe"
	"strake/proto/stripe/build"
)

// In each geometry, one shard after another gets its first block over its second.
func TestTheCulpritOfARowIsFoundOrNoneIsNamed(t *testing.T) {
	var coders erasure.Set
	for _, g := range []layout.Geometry{{K: 1, M: 1}, {K: 1, M: 2}, {K: 2, M: 1}, {K: 3, M: 1}, {K: 3, M: 2}, {K: 4, M: 2}, {K: 7, M: 3}} {
		h, units := selfSummedStripe(t, &coders, g)
		coder, _ := coders.For(g)
		// Where the only parity is a plain XOR, any block's replacement has the right CRC too.
		undecidable := g.M == 1 && g.K != 2
		for victim := range layout.ShardIndex(g.Shards()) {
			r := newRows(h)
			for s := range layout.ShardIndex(g.Shards()) {
				unit := bytes.Clone(units[s])
				if s == victim {
					copy(blockOf(unit, 1), blockOf(unit, 0))
				}
				r.add(s, 0, unit)
			}
			faults, err := r.faults(coder)
			switch right := blockOf(units[victim], 1); {
			case err != nil:
				t.Fatal(err)
			case !r.good(1).Has(victim): // its CRC has exposed it
				if len(faults) > 0 {
					t.Errorf("%v, shard %d: the remaining blocks are blamed", g, victim)
				}
			case len(faults) != 1 || faults[0].row != 1:
				t.Errorf("%v, shard %d: %d wrong rows, want row 1", g, victim, len(faults))
			case undecidable != (faults[0].right == nil):
				t.Errorf("%v, shard %d: found a culprit: %v", g, victim, faults[0].right != nil)
			case !undecidable && (faults[0].culprit != victim || !bytes.Equal(faults[0].right, right)):
				t.Errorf("%v, shard %d: blamed shard %d, or got wrong bytes for it", g, victim, faults[0].culprit)
			}
		}
	}
}

// In 3+1, parity that is computed from a wrong self-summed block has the right CRC.
func TestARepairKeepsTheBlocksThatAreNotProvenWrong(t *testing.T) {
	const parity = 3
	var coders erasure.Set
	g := layout.Geometry{K: 3, M: 1}
	h, units := selfSummedStripe(t, &coders, g)
	want := bytes.Clone(units[parity])
	copy(blockOf(units[0], 1), blockOf(units[0], 0))
	own := units[parity]
	own[0] ^= 1
	units[parity] = nil

	repair := &job{spec: store.ShardSpec{Key: layout.ShardKey{Shard: parity}, Geometry: g}, inPlace: true}
	op := newOperation(repair, Work{Coders: &coders, Device: &Device{}})
	w := &stripeFetch{sealed: sealed{header: h}, units: units, have: g.DataMask()}
	op.keepDamaged(w, parity, own)
	if got, err := op.unit(t.Context(), w); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the repair of row 0 has replaced the only right copy of row 1 (%v)", err)
	}
}

// selfSummedStripe returns the header and the units of a stripe with two rows.
func selfSummedStripe(t *testing.T, coders *erasure.Set, g layout.Geometry) (h *stripe.Header, units [][]byte) {
	data := make([]byte, 2*int(g.K)*layout.BlockSize)
	rand.NewChaCha8([32]byte{}).Read(data)
	h = &stripe.Header{Geometry: g, Shape: layout.Shape{Unit: 2 * layout.BlockSize, Data: g.DataMask()}, Blocks: 2 * uint32(g.K)}
	built, err := build.New(coders).Build(h, [][]byte{selfsum.Blocks(data)})
	if err != nil {
		t.Fatal(err)
	}
	for s := range layout.ShardIndex(g.Shards()) {
		units = append(units, bytes.Join(built.Of(s), nil))
	}
	return h, units
}
