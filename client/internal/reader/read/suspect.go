package read

import (
	"bytes"
	"errors"
	"fmt"

	"strake/internal/layout"
)

// suspectRun is a part of the caller's buffer that was an input (a loan; see lend.go) to a decode that
// failed. The data matched its sums, but may still have caused the failure, so it is compared with a second
// copy.
type suspectRun struct {
	Span
	from   *Request
	offset layout.ShardOffset
}

// retryWithHeaders runs after a decode has failed. It asks again, now with headers, for every unit that came
// without them. One of those units may belong to another stripe, and the headers show which.
func (o *Op) retryWithHeaders(g *group) {
	for _, l := range g.loans {
		for i, p := range g.runs {
			if g.borrowed(l.shard) {
				g.suspectRuns = append(g.suspectRuns, suspectRun{Span{l.at[i], p.length}, l.from[i], p.offset})
			}
		}
	}
	g.headersRequired, g.lent, g.headerless, g.state = true, 0, 0, collecting
	g.asked = g.gone
	for i := range g.versions {
		g.asked |= g.versions[i].good
	}
	o.requestUnits(g)
}

// confirmLoans checks that the suspect blocks in a run's rows equal the units from which the run
// has now been decoded.
func (g *group) confirmLoans(p *run, buffer []byte, units *[layout.MaxShards][]byte) error {
	for _, d := range g.suspectRuns {
		end := min(p.end(), d.offset+layout.ShardOffset(d.Length))
		for at := max(p.offset, d.offset); at < end; at += layout.BlockSize {
			if !g.good.Has(d.from.Shard) {
				return &unconfirmedLoan{from: d.from, offset: at}
			}
			first, second := buffer[d.Offset+int64(at-d.offset):], units[d.from.Shard][at-p.offset:]
			if !bytes.Equal(first[:layout.BlockSize], second[:layout.BlockSize]) {
				return &unconfirmedLoan{from: d.from, offset: at, differs: true}
			}
		}
	}
	return nil
}

// unconfirmedLoan is the error for a suspect block that no second copy has confirmed. It fails the
// whole attempt, because the rest of that reply is no more trustworthy.
type unconfirmedLoan struct {
	from    *Request
	offset  layout.ShardOffset
	differs bool // there was a second copy
}

func (u *unconfirmedLoan) Error() string {
	return fmt.Sprintf("a decode from the block at %d of shard %d failed, and a second read did not confirm that block", u.offset, u.from.Shard)
}

// WrongOnce reports whether an attempt failed because of a reply that may be right the next time.
func WrongOnce(err error) bool {
	_, ok := errors.AsType[*unconfirmedLoan](err)
	return ok
}
