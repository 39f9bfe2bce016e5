package read

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"strake/internal/layout"
	"strake/proto/stripe"
)

func TestVerifyTakesBlocksThatSpanBuffers(t *testing.T) {
	const b = layout.BlockSize
	data := bytes.Repeat([]byte("strake!"), b)[:3*b]
	var crcs []byte
	for block := range slices.Chunk(data, b) {
		crcs = binary.LittleEndian.AppendUint32(crcs, stripe.BlockCRC(block))
	}
	bufs := [][]byte{data[:1], data[1 : b+7], nil, data[b+7 : b+9], data[b+9:]}
	var r Request
	r.add(run{length: len(data)})
	if v := r.Check(Reply{Meta: crcs, Bufs: bufs}, nil); v.Err != nil || v.Bad != nil {
		t.Errorf("intact blocks: %v, %v", v.Bad, v.Err)
	}
	data[b+8] ^= 1
	if v := r.Check(Reply{Meta: crcs, Bufs: bufs}, nil); v.Err != nil || !slices.Equal(v.Bad, []int{1}) {
		t.Errorf("with block 1 corrupt: %v, %v", v.Bad, v.Err)
	}
}
