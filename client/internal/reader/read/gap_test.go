package read

import (
	"bytes"
	"math/rand"
	"slices"
	"testing"

	"strake/internal/errs"
	"strake/internal/layout"
)

// keep removes the other blocks from the volume, and leaves them on the shards.
func (m *memory) keep(wanted func(i int) bool) {
	blocks, volume := m.blocks, m.volume
	m.blocks, m.volume = nil, nil
	for i, p := range blocks {
		if wanted(i) {
			m.blocks, m.volume = append(m.blocks, p), append(m.volume, volume[i*layout.BlockSize:][:layout.BlockSize]...)
		}
	}
}

// oneShard returns a volume of the wanted ones among n consecutive blocks of a shard.
func oneShard(t *testing.T, n int, wanted func(i int) bool) *memory {
	m := newMemory(rand.New(rand.NewSource(1)))
	for seq := range n / 64 {
		m.append(t, 1, layout.Geometry{K: 1, M: 1}, 64, layout.Seq(seq+1))
	}
	m.keep(wanted)
	return m
}

func TestRequestsReadOverShortGaps(t *testing.T) {
	for _, c := range []struct {
		name                     string
		wanted                   func(i int) bool
		requests, ranges, blocks int
	}{
		{"every other block", func(i int) bool { return i < 256 && i%2 == 0 }, 1, 1, 255},
		{"the longest gap", func(i int) bool { return i < 24 && i/8 != 1 }, 1, 1, 24},
		{"a longer gap", func(i int) bool { return i < 8 || i >= 17 && i < 32 }, 1, 2, 23},
		{"more gaps than data", func(i int) bool { return i < 64 && i%4 == 0 }, 1, 11, 31},
		{"gaps count towards a request's size", func(i int) bool { return i%2 == 0 }, 2, 2, 510},
	} {
		m := oneShard(t, 512, c.wanted)
		var s shell
		m.read(t, &s, 0, len(m.blocks))
		ranges, blocks := 0, 0
		for _, r := range s.op.requests {
			ranges, blocks = ranges+len(r.Ranges), blocks+r.Bytes()/layout.BlockSize
		}
		if s.err != nil || !bytes.Equal(s.buffer, m.volume) {
			t.Errorf("%s: wrong bytes, or %v", c.name, s.err)
		}
		if s.sent != c.requests || ranges != c.ranges || blocks != c.blocks {
			t.Errorf("%s: %d requests, %d ranges, %d blocks; want %d, %d, %d", c.name, s.sent, ranges, blocks, c.requests, c.ranges, c.blocks)
		}
	}
}

func TestOnlyWantedBlocksAreVerified(t *testing.T) {
	m := oneShard(t, 64, func(i int) bool { return i%2 == 0 })
	m.rotten[layout.ShardKey{Segment: 1}] = map[layout.ShardOffset]bool{3 * layout.BlockSize: true, 10 * layout.BlockSize: true}
	var s shell
	m.read(t, &s, 0, len(m.blocks))
	if s.err != nil || !bytes.Equal(s.buffer, m.volume) {
		t.Fatalf("wrong bytes, or %v", s.err)
	}
	if got, want := s.op.groups[0].public.Spans(), []Span{{5 * layout.BlockSize, layout.BlockSize}}; !slices.Equal(got, want) {
		t.Errorf("decoded %v, want %v", got, want)
	}
}

func TestUnreadableGapDoesNotFailTheRequest(t *testing.T) {
	m := oneShard(t, 64, func(i int) bool { return i == 0 || i == 2 })
	var o Op
	o.Start(1, piecesOf(m.blocks, 0))
	got := tell(o.Replied(0, Verdict{Err: errs.New(errs.Corrupt, "", "input/output error")}), false)
	if want := "send 0: shard 1/0 0+4096 8192+4096 into 0+8192\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
