package read

import (
	"bytes"
	"math/rand"
	"slices"
	"testing"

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

func TestRequestsAskOnlyForLiveBlocks(t *testing.T) {
	m := oneShard(t, 512, func(i int) bool { return i%2 == 0 })
	var s shell
	m.read(t, &s, 0, len(m.blocks))
	if s.err != nil || !bytes.Equal(s.buffer, m.volume) {
		t.Errorf("wrong bytes, or %v", s.err)
	}
	if s.sent != 1 || s.op.requests[0].Bytes() != len(m.volume) {
		t.Errorf("%d requests, the first for %d bytes; want one for %d", s.sent, s.op.requests[0].Bytes(), len(m.volume))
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
