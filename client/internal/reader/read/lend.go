package read

import (
	"strake/internal/errs"
	"strake/internal/layout"
)

// A direct request reads wanted blocks straight into the caller's buffer. A group, which reconstructs a
// lost shard, may need the same rows as input. The request then lends them: the group decodes from the
// caller's buffer instead of requesting the rows again. With one server down, a read of whole stripes
// therefore requests only one extra parity unit, not all the other units a second time. Late requests do
// not lend, so that no two groups wait for each other.

// loan is what a shard's direct requests lend to a group.
type loan struct {
	shard layout.ShardIndex
	from  []*Request // the lending request for each run of the group
	at    []int64    // the offset of each run's rows in the caller's buffer
}

// borrow sets up the loans that a group can get from the given shards.
func (o *Op) borrow(g *group, free layout.Mask) {
	if g.headersRequired {
		return
	}
	for free &= g.runs[0].shape.Data; free != 0 && g.wants() > 0; free &= free - 1 {
		s, _ := free.Nth(0)
		if l, ok := o.loanOf(g, s); ok {
			g.loans = append(g.loans, l)
			g.asked, g.lent = g.asked.With(s), g.lent.With(s)
		}
	}
}

// wants returns how many more participants a group has to ask.
func (g *group) wants() int {
	return g.need - (g.asked &^ g.gone &^ g.minority()).Count()
}

// loanOf finds the rows of a group's runs among the direct requests to a shard. ok is false unless it finds all of
// them.
func (o *Op) loanOf(g *group, s layout.ShardIndex) (l loan, ok bool) {
	l = loan{shard: s}
	for i := range g.runs {
		r, at := o.lender(&g.runs[i], s)
		if r == nil {
			return l, false
		}
		l.from, l.at = append(l.from, r), append(l.at, at)
	}
	return l, true
}

// lender returns the direct request that reads a run's rows from a shard, and their offset in the caller's buffer. It
// returns nil if no such request can lend.
func (o *Op) lender(p *run, s layout.ShardIndex) (r *Request, at int64) {
	for _, r := range o.requests[:o.direct] {
		if r.Segment != p.segment || r.Shard != s || r.groups > 0 || r.state != asked && r.state != parked && r.state != good {
			continue
		}
		if at, ok := r.place(p); ok {
			return r, at
		}
	}
	return nil, 0
}

// place finds a run's rows in a request to another shard, and returns their offset in the caller's buffer. The
// request's runs are sorted, and a row has the same offset in all shards.
func (r *Request) place(p *run) (at int64, ok bool) {
	lo, hi := 0, len(r.runs)
	for lo < hi {
		if mid := (lo + hi) / 2; r.runs[mid].end() <= p.offset {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	if lo == len(r.runs) {
		return 0, false
	}
	d := &r.runs[lo]
	return d.into + int64(p.offset-d.offset), d.stripe == p.stripe && d.offset <= p.offset && p.end() <= d.end()
}

func (r *run) end() layout.ShardOffset { return r.offset + layout.ShardOffset(r.length) }

// deliveredLoans returns the shards whose lent rows have arrived in the buffer.
func (g *group) deliveredLoans() (m layout.Mask) {
	for i := range g.loans {
		l := &g.loans[i]
		verified := g.lent.Has(l.shard)
		for _, r := range l.from {
			verified = verified && r.verified
		}
		if verified {
			m = m.With(l.shard)
		}
	}
	return m
}

// borrows reports whether a group waits for a direct request's rows.
func (g *group) borrows(r *Request) bool {
	if g.state != collecting || !g.lent.Has(r.Shard) {
		return false
	}
	for i := range g.loans {
		for _, from := range g.loans[i].from {
			if from == r {
				return true
			}
		}
	}
	return false
}

// deliverLoans notifies groups that a direct request's bytes are in the buffer.
func (o *Op) deliverLoans(r *Request) {
	r.verified = true
	for i := 0; i < len(o.groups) && !o.over; i++ {
		if g := o.groups[i]; g.borrows(r) && len(g.versions) > 0 {
			o.tryComplete(g, g.majority())
		}
	}
}

// cancelLoans notifies groups that a direct request will not lend after all. If it failed because of
// corrupt blocks, the blocks that a group needs may still be intact, so the group requests them itself.
func (o *Op) cancelLoans(r *Request, err error) {
	for i := 0; i < len(o.groups) && !o.over; i++ {
		g := o.groups[i]
		if !g.borrows(r) {
			continue
		}
		g.lent = g.lent.Without(r.Shard)
		if errs.KindOf(err) != errs.Corrupt {
			o.peerFailed(g, r, err)
			continue
		}
		g.asked = g.asked.Without(r.Shard)
		o.requestUnits(g)
	}
}

// Loans are the parts of the caller's buffer that Decode reads.
func (g *Group) Loans() (spans []Span) {
	for i := range g.group.loans {
		if l := &g.group.loans[i]; g.group.borrowed(l.shard) {
			for j, at := range l.at {
				spans = append(spans, Span{at, g.group.runs[j].length})
			}
		}
	}
	for _, d := range g.group.suspectRuns {
		spans = append(spans, d.Span)
	}
	return spans
}

// borrowed reports whether a complete group decodes from a shard's loan.
func (g *group) borrowed(s layout.ShardIndex) bool { return g.lent.Has(s) && g.good.Has(s) }
