package journal

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"strake/files"
	"strake/files/kv"
	"strake/internal/layout"
)

// remains is a memory that has lost one block.
type remains struct {
	files.Remains
	*memory
	lost int64
}

func (remains) Truncated() bool             { return false }
func (remains) Close(context.Context) error { return nil }

func (r remains) Written(_ context.Context, blocks layout.Range) (list []layout.Range, _ error) {
	for _, off := range slices.Sorted(maps.Keys(r.blocks)) {
		if block := layout.BlockNumber(off / files.BlockSize); blocks.Start <= block && block < blocks.End() {
			list = append(list, layout.Range{Start: block, Count: 1})
		}
	}
	return list, nil
}

func (r remains) Read(ctx context.Context, p []byte, first layout.BlockNumber) ([]layout.Range, error) {
	if int64(first)*files.BlockSize == r.lost {
		return []layout.Range{{Start: first, Count: 1}}, nil
	}
	return nil, r.ReadAt(ctx, p, int64(first)*files.BlockSize)
}

func TestALostBlockCostsOnlyItsOwnRows(t *testing.T) {
	const batches, rowsInBatch, leastRowBytes = 60, 50, 20
	m := &memory{blocks: map[int64][]byte{}}
	j, tree, err := Open(t.Context(), m)
	if err != nil {
		t.Fatal(err)
	}
	for clock := uint64(1); clock <= batches; clock++ {
		var batch []byte
		for i := range uint64(rowsInBatch) {
			n := (clock*rowsInBatch + i) * 7919 % 100_000
			e := kv.Entry{Key: fmt.Sprintf("%c%06d", "eix"[n%3], n), Value: strings.Repeat(string(rune(n%128)), 11+int(n%9))}
			tree.Apply(e)
			batch = e.Append(batch)
		}
		if err = j.Append(t.Context(), files.Clock(clock), batch); err == nil && clock == batches-10 {
			err = j.Checkpoint(t.Context(), tree, j.End())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, lost := range append(slices.Sorted(maps.Keys(m.blocks)), -1) {
		got, damage, err := Salvage(t.Context(), remains{memory: m, lost: lost})
		if err != nil {
			t.Fatal(err)
		}
		missing := batches * rowsInBatch
		for key, value := range got.From("", "") {
			if want, _ := tree.Get(key); value != want {
				t.Fatalf("without the block at %d, the salvage invents the row %q: %q", lost, key, value)
			}
			missing--
		}
		most, gaps, blocks := files.BlockSize/leastRowBytes+2, 0, uint64(1)
		switch {
		case lost < 0:
			most, blocks = 0, 0
		case lost == 0: // the superblock
			most = 0
		case lost >= logStart:
			most, gaps = rowsInBatch, 1
		}
		if missing > most || len(damage.Gaps) != gaps || damage.Blocks != blocks {
			t.Errorf("without the block at %d, %d rows are missing, want at most %d; the damage is %+v", lost, missing, most, damage)
		}
	}
}
