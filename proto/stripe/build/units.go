package build

import (
	"bytes"

	"strake/internal/bufpool"
	"strake/internal/erasure"
	"strake/internal/layout"
	"strake/internal/plantedbug"
	"strake/proto/blocksum"
	"strake/proto/stripe"
)

// Units are the units of one stripe as lists of slices.
type Units struct {
	// Hashes has the hash of each block of each participant's unit, by shard.
	Hashes [layout.MaxShards][]uint32

	builder *Builder
	pieces  [layout.MaxShards][][]byte // by shard; empty for a shard that is not a participant
	padding int                        // pieces at the end of the last data unit that are zeros
	last    layout.ShardIndex          // the last data unit
	parity  []byte                     // all parity units; nil when there are none
}

// Of returns one participant's unit in pieces, to be sent one after another.
func (u *Units) Of(s layout.ShardIndex) [][]byte { return u.pieces[s] }

// Release returns the parity buffers to the pool. The units must not be used afterwards.
func (u *Units) Release() {
	for s := range u.pieces {
		clear(u.pieces[s])
		u.pieces[s], u.Hashes[s] = u.pieces[s][:0], u.Hashes[s][:0]
	}
	if u.parity != nil {
		u.builder.parity.Put(u.parity)
		u.parity = nil
	}
	u.builder.units.Put(u)
}

// cut distributes the payload over the data units and pads the last one.
func (u *Units) cut(h *stripe.Header, payload [][]byte) {
	at, piece := 0, 0 // the current position in the payload
	u.padding = 0
	for d := h.Shape.Data; d != 0; d &= d - 1 {
		u.last, _ = d.Nth(0)
		list := u.pieces[u.last][:0]
		left := int(h.Shape.Unit)
		for left > 0 && piece < len(payload) {
			p := payload[piece][at:]
			p = p[:min(len(p), left)]
			if len(p) > 0 {
				list = append(list, p)
			}
			left -= len(p)
			at += len(p)
			if at == len(payload[piece]) {
				at, piece = 0, piece+1
			}
		}
		for ; left > 0; u.padding++ {
			pad := zeros[:min(left, len(zeros))]
			if plantedbug.Is(plantedbug.PaddingNotZeroed) {
				pad = bytes.Repeat([]byte{0xa5}, len(pad))
			}
			list = append(list, pad)
			left -= len(list[len(list)-1])
		}
		u.pieces[u.last] = list
	}
}

// addParity assigns a buffer to every parity unit.
func (u *Units) addParity(h *stripe.Header) {
	unit := int(h.Shape.Unit)
	if unit == 0 {
		return
	}
	u.parity = u.builder.parity.Get(unit*int(h.Geometry.M), bufpool.Make)
	for m := range int(h.Geometry.M) {
		s := int(h.Geometry.K) + m
		u.pieces[s] = append(u.pieces[s][:0], u.parity[m*unit:(m+1)*unit])
	}
}

// encode fills parity and checksums, column by column.
func (u *Units) encode(h *stripe.Header, coder *erasure.Coder) error {
	var walk [layout.MaxShards]cursor
	var units [layout.MaxShards][]byte
	for done := 0; done < int(h.Shape.Unit); {
		n := min(column, int(h.Shape.Unit)-done)
		for p := h.Participants(); p != 0; p &= p - 1 {
			s, _ := p.Nth(0)
			n = min(n, walk[s].run(u.pieces[s]))
		}
		padding := walk[u.last].piece >= len(u.pieces[u.last])-u.padding
		for p := h.Participants(); p != 0; p &= p - 1 {
			s, _ := p.Nth(0)
			units[s] = walk[s].take(u.pieces[s], n)
		}
		if padding {
			units[u.last] = nil
		}
		if err := coder.Encode(units[:h.Geometry.Shards()]); err != nil {
			return err
		}
		u.sum(h, &units, done)
		done += n
		u.builder.Yield.After(n * h.Participants().Count())
	}
	return nil
}

// sum sets the checksums and hashes of a column that begins at offset from of each unit.
func (u *Units) sum(h *stripe.Header, units *[layout.MaxShards][]byte, from int) {
	rank, n := 0, int(h.Shape.UnitBlocks())
	column := len(units[h.Geometry.K]) / layout.BlockSize
	for p := h.Participants(); p != 0; p &= p - 1 {
		s, _ := p.Nth(0)
		at := rank*n + from/layout.BlockSize
		crcs := h.CRCs[at : at+column]
		for i := range crcs {
			hash, crc := u.builder.zeroHash, u.builder.zeroCRC
			if units[s] != nil {
				block := units[s][i*layout.BlockSize : (i+1)*layout.BlockSize]
				hash, crc = blocksum.Hash(block), stripe.BlockCRC(block)
			}
			crcs[i], u.Hashes[s] = crc, append(u.Hashes[s], hash)
		}
		rank++
	}
}

// cursor walks a unit's pieces.
type cursor struct{ piece, at int }

// run returns the number of bytes left in the current piece.
func (c *cursor) run(pieces [][]byte) int { return len(pieces[c.piece]) - c.at }

// take returns the next n bytes, at most run.
func (c *cursor) take(pieces [][]byte, n int) []byte {
	b := pieces[c.piece][c.at : c.at+n]
	c.at += n
	if c.at == len(pieces[c.piece]) {
		c.piece, c.at = c.piece+1, 0
	}
	return b
}

// Payload appends the payload of a stripe to dst as slices of its data units, without the padding. units holds
// whole units, indexed by shard.
func Payload(dst [][]byte, h *stripe.Header, units [][]byte) [][]byte {
	left := int(layout.BlockCount(h.Blocks).Bytes())
	for d := h.Shape.Data; d != 0 && left > 0; d &= d - 1 {
		s, _ := d.Nth(0)
		p := units[s][:min(left, int(h.Shape.Unit))]
		dst = append(dst, p)
		left -= len(p)
	}
	return dst
}
