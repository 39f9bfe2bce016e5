package oracle

import (
	"bytes"
	"encoding/binary"
	"slices"

	"strake/client/simclient"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/blocksum/selfsum"
)

// P3: a read returns the right bytes or an error.

// Each written block is filled with copies of a stamp: magic, volume, block and version. It may end in its own CRC.
const stampLen = 32

const stampMagic = 0x6d69732d656b7274

// Fill writes the content of an operation's blocks.
func (o *Oracle) Fill(data []byte, v layout.VolumeID, first layout.BlockNumber, number uint64) {
	le := binary.LittleEndian
	for at := 0; at < len(data); at += layout.BlockSize {
		b := data[at : at+layout.BlockSize]
		le.PutUint64(b, stampMagic)
		le.PutUint64(b[8:], uint64(v))
		le.PutUint64(b[16:], uint64(first)+uint64(at/layout.BlockSize))
		le.PutUint64(b[24:], number)
		for n := stampLen; n < len(b); n *= 2 {
			copy(b[n:], b[:n])
		}
	}
	if o.SelfSummed {
		selfsum.Blocks(data)
	}
}

// VersionOf returns a block's version. ok is false if the block is torn or belongs
// elsewhere.
func VersionOf(b []byte, v layout.VolumeID, block layout.BlockNumber) (number uint64, ok bool) {
	le := binary.LittleEndian
	first := b[:stampLen]
	if le.Uint64(b) != 0 && selfsum.Is(b) {
		b = b[:selfsum.BodyLen]
	}
	if !bytes.Equal(b[stampLen:], b[:len(b)-stampLen]) {
		return 0, false
	}
	if le.Uint64(b) == 0 {
		return 0, string(first) == string(make([]byte, stampLen))
	}
	return le.Uint64(b[24:]), le.Uint64(b) == stampMagic && le.Uint64(b[8:]) == uint64(v) && le.Uint64(b[16:]) == uint64(block)
}

// Read is a read in flight.
type Read struct {
	h     *History
	v     *simclient.Volume
	w     *Writer // nil means a reader
	first layout.BlockNumber
	want  []uint64
	upTo  layout.Seq // for a reader: the seq that its map showed
	since int        // operations that its writer had submitted
}

// BeginRead records what a read must see.
func (h *History) BeginRead(v *simclient.Volume, w *Writer, first layout.BlockNumber, count layout.BlockCount) *Read {
	r := &Read{h: h, v: v, w: w, first: first, want: make([]uint64, count)}
	if w == nil {
		r.recordExpected()
		return r
	}
	for i := range r.want {
		r.want[i] = h.own(w, first+layout.BlockNumber(i))
	}
	r.since = len(w.Submitted)
	return r
}

// recordExpected records what a reader must see according to its current map.
func (r *Read) recordExpected() {
	r.upTo = r.v.Applied()
	for i := range r.want {
		r.want[i] = r.h.at(r.first+layout.BlockNumber(i), latest, r.upTo)
	}
}

// Buffer returns a buffer for a read. It may hold old data, which exposes a block that the
// read does not fill.
func (o *Oracle) Buffer(count layout.BlockCount) []byte {
	size := int(count.Bytes())
	for i, b := range o.buffers {
		if cap(b) >= size {
			o.buffers = slices.Delete(o.buffers, i, i+1)
			return b[:size]
		}
	}
	return make([]byte, size)
}

// End checks the result of a read, and frees its buffer.
func (r *Read) End(data []byte, err error) {
	h := r.h
	h.o.buffers = append(h.o.buffers, data)
	h.o.Note("read", uint64(h.ID), uint64(r.first), uint64(len(r.want)), uint64(errs.KindOf(err)))
	if err != nil {
		if h.o.Unexplained(err) || h.o.Healed {
			h.o.Fail("P1: volume %d, blocks %d+%d can't be read: %v", h.ID, r.first, len(r.want), err)
		}
		return
	}
	if r.w == nil && r.v.Applied() != r.upTo { // a segment was gone, so the whole read was repeated with a fresh map
		h.o.Rare("a reader's map renewed in a read")
		r.recordExpected()
	}
	for i, want := range r.want {
		block := r.first + layout.BlockNumber(i)
		got, ok := VersionOf(data[i*layout.BlockSize:(i+1)*layout.BlockSize], h.Stamp, block)
		if !ok {
			h.o.Fail("P3: volume %d, block %d: torn or foreign bytes, version %d, want %d, beginning with %x", h.ID, block, got, want, data[i*layout.BlockSize:][:stampLen])
			return
		}
		if got != want && !r.submittedMeanwhile(block, got) {
			h.o.Fail("%s", h.explain(r, block, got, want))
			return
		}
	}
}

// Unexplained reports whether an error claims corruption although none was injected.
func (o *Oracle) Unexplained(err error) bool {
	return errs.KindOf(err) == errs.Corrupt && len(o.Corrupted) == 0
}

// submittedMeanwhile reports whether the writer itself submitted the version during the
// read.
func (r *Read) submittedMeanwhile(block layout.BlockNumber, got uint64) bool {
	if r.w == nil {
		return false
	}
	for _, b := range r.w.Submitted[r.since:] {
		if b.block == block && b.number == got {
			return true
		}
	}
	return false
}
