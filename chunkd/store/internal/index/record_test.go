package index

import (
	"bytes"
	"encoding/hex"
	"slices"
	"testing"

	"strake/internal/layout"
	"strake/proto/stripe"
)

func sampleHeader(seq layout.Seq) []byte {
	h := stripe.Header{Cell: 1, Volume: 8, Segment: 77, Geometry: layout.Geometry{K: 1, M: 1}, Epoch: 2, Seq: seq,
		Shape: layout.Shape{Unit: 2 * layout.BlockSize, Data: 1}, Blocks: 2,
		Ranges: []stripe.Range{{Start: 5, Count: 2, Kind: stripe.Write}}, CRCs: []uint32{1, 2, 3, 4}}
	return h.AppendTo(nil)
}

func TestTheHashesOfARecordAreFrozen(t *testing.T) {
	header := sampleHeader(9)
	value := EncodeRecord(header, []uint32{7, 0xa1b2c3d4})
	if got, want := hex.EncodeToString(value[len(header):]), "07000000d4c3b2a1c57fbeca"; got != want {
		t.Errorf("the header is followed by %s, want %s", got, want)
	}
	r, err := DecodeRecord(value)
	if err != nil || !bytes.Equal(r.Header, header) || r.Hash(0) != 7 || r.Hash(1) != 0xa1b2c3d4 {
		t.Errorf("decoded %+v, %v", r, err)
	}
}

func TestARecordWithAFlippedBitOrAnotherStripesHashesIsRefused(t *testing.T) {
	value := EncodeRecord(sampleHeader(9), []uint32{7, 8})
	for bit := range 8 * len(value) {
		damaged := slices.Clone(value)
		damaged[bit/8] ^= 1 << (bit % 8)
		if _, err := DecodeRecord(damaged); err == nil {
			t.Fatalf("bit %d can be flipped", bit)
		}
	}
	copy(value, sampleHeader(10))
	if _, err := DecodeRecord(value); err == nil {
		t.Error("the hashes pass behind another header")
	}
}

func FuzzDecodeRecord(f *testing.F) {
	f.Add(sampleHeader(1))
	f.Add(EncodeRecord(sampleHeader(1), []uint32{7, 8}))
	f.Fuzz(func(t *testing.T, value []byte) {
		r, err := DecodeRecord(value)
		if err != nil {
			return
		}
		var hashes []uint32
		for i := range len(r.hashes) / wordLen {
			hashes = append(hashes, r.Hash(i))
		}
		if !bytes.Equal(EncodeRecord(r.Header, hashes), value) {
			t.Errorf("%x does not encode to itself", value)
		}
	})
}
