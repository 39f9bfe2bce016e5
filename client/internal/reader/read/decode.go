package read

import (
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/stripe"
)

// Coder computes lost units; *erasure.Coder is one.
type Coder interface {
	Reconstruct(units [][]byte, have, zero, want layout.Mask) error
}

// Decode reconstructs the group's runs into the caller's buffer and verifies them against the lost unit's checksums.
// bytes holds the replies to Peers, by shard, and buffer must hold the spans that Loans returns. Decode modifies only
// the buffer, so groups can be decoded concurrently. The error is Corrupt.
func (g *Group) Decode(c Coder, buffer []byte, bytes *[layout.MaxShards][]byte) error {
	owner := g.group.owner
	at := 0
	for i := range g.group.runs {
		r := &g.group.runs[i]
		var units [layout.MaxShards][]byte
		for p := g.group.good &^ g.group.lent; p != 0; p &= p - 1 {
			s, _ := p.Nth(0)
			units[s] = bytes[s][at : at+r.length]
		}
		for j := range g.group.loans {
			if l := &g.group.loans[j]; g.group.borrowed(l.shard) {
				units[l.shard] = buffer[l.at[i] : l.at[i]+int64(r.length)]
			}
		}
		out := buffer[r.into : r.into+int64(r.length)]
		units[owner.Shard] = out
		zero := r.geometry.DataMask() &^ r.shape.Data
		if err := c.Reconstruct(units[:r.geometry.Shards()], g.group.good, zero, layout.Mask(0).With(owner.Shard)); err != nil {
			return errs.Wrap(err, "decode shard %d/%d at %d", r.segment, owner.Shard, r.offset)
		}
		for b, crc := range unitCRCs(g.group.headers[i], owner.Shard, r) {
			if stripe.BlockCRC(out[b*layout.BlockSize:(b+1)*layout.BlockSize]) != crc {
				return errs.New(errs.Corrupt, "decode shard", "shard %d/%d at %d: the decoded block differs from its checksum",
					r.segment, owner.Shard, r.offset+layout.ShardOffset(b*layout.BlockSize))
			}
		}
		if err := g.group.confirmLoans(r, buffer, &units); err != nil {
			return err
		}
		at += r.length
	}
	return nil
}

// decoded handles the result of a Decode.
func (o *Op) decoded(g *group, err error) {
	if err != nil {
		o.decodeFailed(g, err)
		return
	}
	g.state = decodedOK
	g.owner.groups--
	if g.owner.groups == 0 {
		o.left--
		o.deliverLoans(g.owner)
	}
}

// decodeFailed records the evidence, and tries again if a unit came without its header.
func (o *Op) decodeFailed(g *group, err error) {
	first := &g.runs[0]
	loan, unconfirmed := err.(*unconfirmedLoan)
	switch {
	case !unconfirmed:
		o.do(Action{Kind: Unexplained, Segment: first.segment, Shard: first.shard, Offset: first.offset, Err: err})
	case loan.differs:
		o.reportBlock(loan.from, loan.offset, err)
	}
	if g.good&(g.lent|g.headerless) != 0 {
		o.retryWithHeaders(g)
		return
	}
	o.failRead(errs.As(err, errs.Corrupt, "read segment %d at %d", first.segment, first.offset))
}
