package reader

import (
	"bytes"
	"context"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"strake/client/internal/buffer"
	"strake/client/internal/peers"
	"strake/client/internal/session"
	"strake/client/stats"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
)

// memoryMap is a volume whose blocks are all held by unflushed writes, except that every
// fifth block is a hole. It records the ranges that it resolves.
type memoryMap struct {
	data     []byte
	buffers  buffer.Pool
	resolved []layout.Range
}

func newMemoryReader(blocks int) (*Reader, *memoryMap) {
	m := &memoryMap{data: make([]byte, blocks*layout.BlockSize)}
	rand.NewChaCha8([32]byte{}).Read(m.data)
	for b := 0; b < blocks; b += 5 {
		clear(m.data[b*layout.BlockSize:][:layout.BlockSize])
	}
	s := session.New(task.Real, nil, session.Config{})
	closed := peers.New(s, nil, nil)
	closed.Close() // no read-ahead starts
	return &Reader{Class: func() layout.Class { return layout.ClassDefault },
		Shared: &Shared{rt: s.RT, session: s, peers: closed, buffers: &m.buffers}, Stats: &stats.Recorder{}, Map: m, Name: "v", K: 2}, m
}

func (m *memoryMap) Size() int64                             { return int64(len(m.data)) }
func (m *memoryMap) Preload(context.Context, []layout.Range) {}
func (m *memoryMap) Reload(context.Context, error) error     { return nil }

func (m *memoryMap) Resolve(_ context.Context, p *Plan, r layout.Range) error {
	p.Reset()
	m.resolved = append(m.resolved, r)
	for i := range int(r.Count) {
		if b := int(r.Start) + i; b%5 == 0 {
			p.Zeros = append(p.Zeros, layout.Range{Start: layout.BlockNumber(b), Count: 1})
		} else {
			p.Copies = append(p.Copies, Copy{m.data[b*layout.BlockSize:][:layout.BlockSize], i * layout.BlockSize, m.buffers.Get(1)})
		}
	}
	return nil
}

func dirty(n int) []byte { return bytes.Repeat([]byte{0xee}, n) }

func TestBatchesOfAnyOrderAlignmentAndOverlap(t *testing.T) {
	rd, m := newMemoryReader(256)
	r := rand.New(rand.NewPCG(1, 2))
	for _, n := range []int{0, 1, 2, 3, 10, 30, 100, 3*roundRanges + 1} {
		for _, longest := range []int{1, 600, 5 * layout.BlockSize} {
			ranges := make([]Range, n)
			for i := range ranges {
				buf := dirty(r.IntN(longest + 1))
				ranges[i] = Range{Offset: int64(r.IntN(len(m.data) - len(buf) + 1)), Buf: buf}
			}
			before := slices.Clone(ranges)
			if err := ReadBatch(t.Context(), rd, 1, ranges); err != nil {
				t.Fatal(err)
			}
			for i, g := range ranges {
				if g.Offset != before[i].Offset || !bytes.Equal(g.Buf, m.data[g.Offset:][:len(g.Buf)]) {
					t.Fatalf("%d ranges of up to %d bytes: range %d (%d bytes at %d) is wrong", n, longest, i, len(g.Buf), g.Offset)
				}
			}
		}
	}
}

func TestABatchMergesRangesWithNoWholeBlockBetweenThem(t *testing.T) {
	const b = layout.BlockSize
	rd, m := newMemoryReader(16)
	ranges := []Range{{9*b + 1, dirty(1)}, {100, dirty(10)}, {105, dirty(b)}, {3*b - 1, dirty(1)}, {4 * b, dirty(b)}}
	if err := ReadBatch(t.Context(), rd, 1, ranges); err != nil {
		t.Fatal(err)
	}
	if want := []layout.Range{{Start: 0, Count: 3}, {Start: 4, Count: 1}, {Start: 9, Count: 1}}; !slices.Equal(m.resolved, want) {
		t.Errorf("read the blocks %v, want %v", m.resolved, want)
	}
	if got := rd.Stats.Load(0); got.Reads != 5 || got.ReadBytes != 2*b+12 {
		t.Errorf("counted %d reads of %d bytes", got.Reads, got.ReadBytes)
	}
}

func TestABadBatchIsRefusedBeforeAnythingIsRead(t *testing.T) {
	rd, m := newMemoryReader(2)
	good := Range{0, dirty(1)}
	for name, test := range map[string]struct {
		ranges []Range
		want   errs.Kind
	}{
		"negative offset": {[]Range{good, {-1, dirty(1)}}, errs.OutOfRange},
		"past the end":    {[]Range{good, {m.Size() - 1, dirty(2)}}, errs.OutOfRange},
		"overflow":        {[]Range{good, {math.MaxInt64, dirty(2)}}, errs.OutOfRange},
		"too many ranges": {make([]Range, MaxBatchRanges+1), errs.TooLarge},
	} {
		if err := ReadBatch(t.Context(), rd, 1, test.ranges); errs.KindOf(err) != test.want || len(m.resolved) > 0 {
			t.Errorf("%s: %v after %d lookups, want %v after none", name, err, len(m.resolved), test.want)
		}
	}
	rd.Close()
	if err := ReadBatch(t.Context(), rd, 1, []Range{good, good}); errs.KindOf(err) != errs.Closed {
		t.Errorf("after Close: %v", err)
	}
}

func TestAReadPastTheEndIsShort(t *testing.T) {
	rd, m := newMemoryReader(3)
	first, second := dirty(5000), dirty(100)
	off := m.Size() - 5010
	n, err := rd.Read(t.Context(), 1, off, first, nil, second, dirty(1))
	if want := append(m.data[off:], dirty(90)...); n != 5010 || err != io.EOF || !bytes.Equal(append(first, second...), want) {
		t.Errorf("read %d bytes: %v", n, err)
	}
}
