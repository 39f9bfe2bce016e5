package read

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/stripe"
)

// Verdict is what became of a request.
type Verdict struct {
	Err     error            // it failed as a whole
	Bad     []int            // blocks, counted over all runs, whose bytes are wrong
	headers []*stripe.Header // of a degraded request: one for each run
}

// Check judges a reply: the error it ended with, else its meta and its bytes in
// range order. It changes nothing, so that many
// replies can be checked at once.
func (r *Request) Check(meta []byte, bufs [][]byte, err error) Verdict {
	switch {
	case err != nil:
		return Verdict{Err: err}
	case r.Headers:
		return r.checkPeer(meta, bufs)
	case r.gaps > 0:
		return r.checkAroundGaps(meta, bufs)
	}
	bad, err := Verify(bufs, meta)
	return Verdict{Err: err, Bad: bad}
}

// Verify checks blocks against the encoded checksums of a reply and gives the
// numbers of those that differ. A block may span buffers. The error is Corrupt when the counts differ.
func Verify(bufs [][]byte, crcs []byte) (bad []int, err error) {
	total := 0
	for _, b := range bufs {
		total += len(b)
	}
	if err := checkLength(total, crcs); err != nil {
		return nil, err
	}
	return appendBad(nil, 0, bufs, crcs), nil
}

// checkLength checks that there is one checksum for each block of a payload.
func checkLength(payload int, crcs []byte) error {
	if payload%layout.BlockSize != 0 || len(crcs) != payload/layout.BlockSize*4 {
		return errs.New(errs.Corrupt, "check reply", "%d bytes of checksums for %d bytes", len(crcs), payload)
	}
	return nil
}

// appendBad appends the blocks that differ from their checksums, numbered from first.
func appendBad(bad []int, first int, bufs [][]byte, crcs []byte) []int {
	i, have, crc := 0, 0, uint32(0) // the current block, and its bytes and checksum so far
	for _, b := range bufs {
		for len(b) > 0 {
			n := min(len(b), layout.BlockSize-have)
			crc, have, b = crc32.Update(crc, stripe.Castagnoli, b[:n]), have+n, b[n:]
			if have == layout.BlockSize {
				if crc != binary.LittleEndian.Uint32(crcs[4*i:]) {
					bad = append(bad, first+i)
				}
				i, have, crc = i+1, 0, 0
			}
		}
	}
	return bad
}

// checkPeer checks a participant's rows by its own headers.
func (r *Request) checkPeer(meta []byte, bufs [][]byte) Verdict {
	headers, err := r.decodeHeaders(meta)
	if err != nil {
		return Verdict{Err: err}
	}
	bytes := joined(bufs)
	if len(bytes) != r.bytes {
		return Verdict{Err: errs.New(errs.Corrupt, "check reply", "got %d bytes, requested %d", len(bytes), r.bytes)}
	}
	v := Verdict{headers: headers}
	at := 0
	for i := range r.runs {
		crcs := unitCRCs(headers[i], r.Shard, &r.runs[i])
		for _, crc := range crcs {
			if stripe.BlockCRC(bytes[at*layout.BlockSize:(at+1)*layout.BlockSize]) != crc {
				v.Bad = append(v.Bad, at)
			}
			at++
		}
	}
	return v
}

// joined gives buffers as one, which costs a copy only where there are several.
func joined(bufs [][]byte) []byte {
	if len(bufs) == 1 {
		return bufs[0]
	}
	return slices.Concat(bufs...)
}

// decodeHeaders finds the header of each run, and checks that it speaks of it.
func (r *Request) decodeHeaders(meta []byte) ([]*stripe.Header, error) {
	if len(meta) < 4 {
		return nil, errs.New(errs.Corrupt, "check reply", "%d bytes of stripe headers", len(meta))
	}
	count, rest := binary.LittleEndian.Uint32(meta), meta[4:]
	headers := make([]*stripe.Header, len(r.runs))
	found, last := 0, layout.ShardOffset(-1)
	for range count {
		h, n, err := stripe.Decode(rest)
		if err != nil {
			return nil, err
		}
		if h.Offset <= last {
			return nil, errs.New(errs.Corrupt, "check reply", "stripe headers are out of order at %d", h.Offset)
		}
		rest, last = rest[n:], h.Offset
		for i := range r.runs {
			if r.runs[i].stripe != h.Offset {
				continue
			}
			if err := r.identify(h, &r.runs[i]); err != nil {
				return nil, err
			}
			headers[i] = h
			found++
		}
	}
	if len(rest) != 0 || found != len(r.runs) {
		return nil, errs.New(errs.Corrupt, "check reply", "headers for %d of %d stripes, %d bytes left over", found, len(r.runs), len(rest))
	}
	return headers, nil
}

// identify checks that a header is that of a run's stripe at this shard.
func (r *Request) identify(h *stripe.Header, p *run) error {
	wrong := h.Cell != r.cell && r.cell != 0 || h.Volume != p.volume && p.volume != 0 || h.Segment != r.Segment ||
		h.Shard != r.Shard || h.Geometry != r.Geometry || h.Shape != p.shape || h.Epoch == 0
	if wrong {
		return errs.New(errs.Corrupt, "check reply", "the header at %d is of cell %016x, volume %d, segment %d, shard %d, %v, epoch %d",
			h.Offset, h.Cell, h.Volume, h.Segment, h.Shard, h.Geometry, h.Epoch)
	}
	return nil
}

// unitCRCs gives the checksums of a run's rows in a shard.
func unitCRCs(h *stripe.Header, shard layout.ShardIndex, p *run) []uint32 {
	from := int(p.offset-p.stripe) / layout.BlockSize
	return h.UnitCRCs(shard)[from : from+p.length/layout.BlockSize]
}
