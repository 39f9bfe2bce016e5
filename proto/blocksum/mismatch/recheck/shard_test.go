package recheck

import (
	"hash/crc32"
	"testing"

	"strake/internal/layout"
	"strake/proto/blocksum"
	"strake/proto/blocksum/mismatch"
	"strake/proto/frame"
	"strake/proto/transport"
)

func blockCRC(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

// Parity can have the CRC of zeros, and the caller checks only CRCs.
func TestZerosThatNoStripeCoversFailTheirCRC(t *testing.T) {
	ofZeros := blockCRC(make([]byte, layout.BlockSize))
	shard := Shard{Do: func(call *transport.Call) error {
		call.Reply.Sums, call.ReplyMeta = true, blocksum.AppendReply(nil, []blocksum.Sum{{CRC: ofZeros}, {}}, 0)
		return nil
	}}
	buf := make([]byte, 2*layout.BlockSize)
	if err := shard.ReadUnits([]frame.ReadRange{{Length: uint32(len(buf))}}, buf, func(mismatch.Event) {}); err != nil {
		t.Fatal(err)
	}
	if blockCRC(buf[:layout.BlockSize]) != ofZeros {
		t.Error("the zeros that were written fail their CRC")
	}
	if blockCRC(buf[layout.BlockSize:]) == ofZeros {
		t.Error("the place that was never written passes for a block")
	}
}
