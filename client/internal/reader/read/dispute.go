package read

import (
	"cmp"
	"fmt"
	"slices"

	"strake/internal/errs"
)

// dispute is a place where a shard does not have the block that the map names. Either of them may be
// wrong, so the shard is reported only if the read succeeds, which proves the map right.
type dispute struct {
	run   run      // what the map says, from the disputed block on
	found string   // what the shard has there; empty if it has no stripe
	by    *Request // the request whose reply revealed the dispute
}

func (d *dispute) String() string {
	p := &d.run
	return fmt.Sprintf("the extent map puts %v at %d of shard %d/%d (stripe at %d, unit %d, data shards %b), which holds %s",
		p.tag, p.offset, p.segment, p.shard, p.stripe, p.shape.Unit, p.shape.Data, cmp.Or(d.found, "no such stripe"))
}

// note returns the action that records the dispute as evidence.
func (d *dispute) note(kind ActionKind) Action {
	return Action{Kind: kind, Segment: d.run.segment, Shard: d.run.shard, Offset: d.run.offset, Err: errs.New(errs.Corrupt, "", "%v", d)}
}

// addDispute records a dispute. It fails the read once two shards say that a stripe holds other
// blocks than the map names.
func (o *Op) addDispute(d *dispute, by *Request) {
	d.by = by
	confirms := func(old *dispute) bool {
		return old.found != "" && old.run.segment == d.run.segment && old.run.stripe == d.run.stripe && old.by.Shard != by.Shard
	}
	if d.found == "" || !slices.ContainsFunc(o.disputes, confirms) {
		o.disputes = append(o.disputes, d)
		return
	}
	o.disputes = nil
	o.do(d.note(WrongMap))
	o.failRead(errs.New(errs.Corrupt, "", "%v", d).WithHint("the stored data may be intact: keep the volume, open it again, and report this error as a bug"))
}

// settleDisputes runs when the read ends.
func (o *Op) settleDisputes(succeeded bool) {
	for _, d := range o.disputes {
		report := Action{Kind: Report, Segment: d.by.Segment, Shard: d.by.Shard, Reason: errs.Corrupt, Offset: d.run.offset}
		switch {
		case d.found == "":
		case succeeded && !d.by.Degraded():
			report.Request, report.Tag, report.Err = d.by, d.run.tag, errs.New(errs.Corrupt, "", "%v", d)
		default:
			o.do(d.note(Unexplained))
		}
		if succeeded {
			o.do(report)
		}
	}
	o.disputes = nil
}
