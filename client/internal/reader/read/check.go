package read

import (
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/blocksum"
	"strake/proto/stripe"
)

// Reply is what a chunk server answered to a request.
type Reply struct {
	Meta []byte
	Sums bool     // Meta ends with the blocks' sums; see frame.Reply
	Bufs [][]byte // the payload, in range order; a block may span buffers
}

// Verdict is the outcome of a request.
type Verdict struct {
	Err      error             // the whole request failed
	Bad      []int             // blocks, counted over all runs, that are not the wanted ones
	Revision blocksum.Revision // the shard's revision, if the reply had sums

	// damaged counts the blocks of Bad that differ from the shard's own sums. The first is at damagedAt.
	damaged   int
	damagedAt layout.ShardOffset
	dispute   *dispute         // the first place where the shard contradicts the map
	headers   []*stripe.Header // for a request for headers: one for each run
}

// ContradictsMap reports whether the shard does not have a block that the map names.
func (v *Verdict) ContradictsMap() bool { return v.dispute != nil }

// Check validates a reply, or takes the error that was returned instead. It does not change the Op, so the replies to
// different requests can be checked concurrently.
func (r *Request) Check(reply Reply, err error) (v Verdict) {
	if err != nil {
		return Verdict{Err: err}
	}
	received := 0
	for _, b := range reply.Bufs {
		received += len(b)
	}
	if received != r.bytes {
		return Verdict{Err: errs.New(errs.Corrupt, "check reply", "got %d bytes, requested %d", received, r.bytes)}
	}
	sums, headers := blocksum.Reply{}, reply.Meta
	if reply.Sums || !r.Headers {
		sums, headers, v.Err = blocksum.DecodeReply(reply.Meta, r.bytes, reply.Sums)
		v.Revision = sums.Revision
	}
	if v.Err == nil && r.Headers {
		r.checkHeaders(headers, &v)
	}
	if v.Err == nil {
		r.checkBlocks(reply.Bufs, &sums, &v)
	}
	return v
}

// checkBlocks checks the content of each block, and for a direct request its identity too.
func (r *Request) checkBlocks(bufs [][]byte, sums *blocksum.Reply, v *Verdict) {
	payload := blockReader{bufs: bufs, joined: &r.joined}
	block := 0 // its number in the reply
	for i := range r.runs {
		p := &r.runs[i]
		first := blocksum.Place{ShardKey: layout.ShardKey{Segment: r.Segment, Shard: r.Shard}, Offset: p.offset}
		for row := range p.length / layout.BlockSize {
			var sum blocksum.Sum
			if sums.Complete || !r.Headers {
				sum = sums.At(block)
			}
			if r.Headers {
				sum.CRC = unitCRCs(v.headers[i], r.Shard, p)[row]
			}
			intact := sum.Matches(payload.next(), first.Plus(row))
			otherBlock := sums.Complete && !r.Degraded() && sum.Tag != p.tag.Plus(row)
			if !intact || otherBlock {
				v.Bad = append(v.Bad, block)
				v.explain(p.part(row*layout.BlockSize, layout.BlockSize), sum, intact)
			}
			block++
		}
	}
}

// explain records why a block is bad.
func (v *Verdict) explain(block run, sum blocksum.Sum, intact bool) {
	switch {
	case !intact && !sum.IsHole():
		if v.damaged == 0 {
			v.damagedAt = block.offset
		}
		v.damaged++
	case v.dispute != nil:
	case intact:
		v.dispute = &dispute{run: block, found: sum.Tag.String()}
	default:
		v.dispute = &dispute{run: block}
	}
}

// blockReader cuts buffers into blocks.
type blockReader struct {
	bufs   [][]byte
	used   int     // bytes of bufs[0]
	joined *[]byte // memory for a block that spans buffers
}

// next returns the next block, which is valid until the following call.
func (b *blockReader) next() []byte {
	part := b.take(layout.BlockSize)
	if len(part) == layout.BlockSize {
		return part
	}
	block := append((*b.joined)[:0], part...)
	for len(block) < layout.BlockSize {
		block = append(block, b.take(layout.BlockSize-len(block))...)
	}
	*b.joined = block
	return block
}

// take returns up to n bytes of the current buffer.
func (b *blockReader) take(n int) []byte {
	for b.used == len(b.bufs[0]) {
		b.bufs, b.used = b.bufs[1:], 0
	}
	part := b.bufs[0][b.used:min(b.used+n, len(b.bufs[0]))]
	b.used += len(part)
	return part
}
