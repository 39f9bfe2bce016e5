package read

import (
	"encoding/binary"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/blocksum"
	"strake/proto/stripe"
)

// checkHeaders finds the header of each run, and checks that it maps the run to the wanted blocks.
// That is the only proof of identity that a decoded block has.
func (r *Request) checkHeaders(meta []byte, v *Verdict) {
	v.headers, v.Err = r.decodeHeaders(meta)
	for i, h := range v.headers {
		v.dispute = contradiction(h, r.runs[i])
		if v.dispute != nil {
			v.Err = errs.New(errs.Corrupt, "check reply", "%v", v.dispute)
			return
		}
	}
}

// decodeHeaders returns the header at the stripe offset of each run, or nil where there is none.
func (r *Request) decodeHeaders(meta []byte) ([]*stripe.Header, error) {
	if len(meta) < 4 {
		return nil, errs.New(errs.Corrupt, "check reply", "%d bytes of stripe headers", len(meta))
	}
	count, rest := binary.LittleEndian.Uint32(meta), meta[4:]
	headers := make([]*stripe.Header, len(r.runs))
	last := layout.ShardOffset(-1)
	for range count {
		h, n, err := stripe.Decode(rest)
		if err != nil {
			return nil, err
		}
		if h.Offset <= last {
			return nil, errs.New(errs.Corrupt, "check reply", "stripe headers are out of order at %d", h.Offset)
		}
		if err := r.identify(h); err != nil {
			return nil, err
		}
		rest, last = rest[n:], h.Offset
		for i := range r.runs {
			if r.runs[i].stripe == h.Offset {
				headers[i] = h
			}
		}
	}
	if len(rest) != 0 {
		return nil, errs.New(errs.Corrupt, "check reply", "%d bytes follow the stripe headers", len(rest))
	}
	return headers, nil
}

// identify checks that a header belongs to the request's shard.
func (r *Request) identify(h *stripe.Header) error {
	volume := r.runs[0].volume
	wrong := h.Cell != r.cell && r.cell != 0 || h.Volume != volume && volume != 0 || h.Segment != r.Segment ||
		h.Shard != r.Shard || h.Geometry != r.Geometry || h.Epoch == 0
	if wrong {
		return errs.New(errs.Corrupt, "check reply", "the header at %d is of cell %016x, volume %d, segment %d, shard %d, %v, epoch %d",
			h.Offset, h.Cell, h.Volume, h.Segment, h.Shard, h.Geometry, h.Epoch)
	}
	return nil
}

// contradiction returns nil if a header, which may be nil, agrees with the map about a run.
func contradiction(h *stripe.Header, p run) *dispute {
	if h == nil {
		return &dispute{run: p}
	}
	if h.Shape != p.shape {
		return &dispute{run: p, found: "a stripe of another shape"}
	}
	tags := blocksum.TagsFrom(h, p.shard, p.offset)
	for row := range p.length / layout.BlockSize {
		tag := tags.Next()
		if tag != p.tag.Plus(row) {
			return &dispute{run: p.part(row*layout.BlockSize, layout.BlockSize), found: tag.String()}
		}
	}
	return nil
}

// unitCRCs returns the checksums of a run's rows in a shard.
func unitCRCs(h *stripe.Header, shard layout.ShardIndex, p *run) []uint32 {
	from := int(p.offset-p.stripe) / layout.BlockSize
	return h.UnitCRCs(shard)[from : from+p.length/layout.BlockSize]
}
