package read

import (
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/plantedbug"
)

// state is the state of a request.
type state uint8

const (
	unsent  state = iota // its shard is known to be down
	asked                // in flight
	parked               // waits for a Refresh
	good                 // its bytes are verified
	failed               // it returned no valid data, or only some
	dropped              // canceled: not needed any more
)

// Op is the state machine of one read. Each event returns the resulting actions, which are valid until the next event.
// An Op is not safe for concurrent use. The zero value is ready to use, and an Op may be started again after Done or
// Fail.
type Op struct {
	// Load chooses the shards to decode from. If it is nil, they are taken in order.
	Load Load

	cell     layout.CellID
	runs     []run
	requests []*Request // direct and degraded, by ID
	groups   []*group   // by ID
	segments []segment
	disputes []*dispute
	direct   int // how many of requests are direct (read into the caller's buffer); they come first
	left     int // direct requests whose bytes are not verified yet
	over     bool
	actions  []Action
}

// Load chooses shards by how busy their servers are.
type Load interface {
	// LeastBusy picks one shard from a non-empty set of a segment's shards.
	LeastBusy(layout.SegmentID, layout.Mask) layout.ShardIndex
}

// segment is the read's state for one segment.
type segment struct {
	id      layout.SegmentID
	bad     layout.Mask // shards that failed as a whole
	kind    errs.Kind   // why they failed; see group.kind
	refresh refresh
}

type refresh uint8

const (
	notAsked refresh = iota
	asking
	fresh
)

// Start plans a read of pieces in a cell. If cell is 0, the cell ID is not checked.
func (o *Op) Start(cell layout.CellID, pieces []Piece) []Action {
	o.cell, o.left, o.over = cell, 0, false
	o.runs, o.requests, o.segments, o.groups = o.runs[:0], o.requests[:0], o.segments[:0], o.groups[:0]
	o.begin()
	for i := range pieces {
		o.runs = cut(o.runs, &pieces[i])
	}
	sortRuns(o.runs)
	o.plan()
	o.direct, o.left = len(o.requests), len(o.requests)
	for _, r := range o.requests[:o.direct] {
		if !r.down() {
			o.ask(r)
		}
	}
	for i := 0; i < o.direct && !o.over; i++ {
		if r := o.requests[i]; r.down() {
			s := o.segmentState(r.Segment)
			s.bad, s.kind = s.bad|r.runs[0].down, worse(s.kind, errs.Unavailable)
			o.replace(r, r.runs, errs.New(errs.Unavailable, "", "known to be down"))
		}
	}
	return o.end()
}

// Replied reports the outcome of a request.
func (o *Op) Replied(id int, v Verdict) []Action {
	o.begin()
	if r := o.requests[id]; !o.over && r.state == asked {
		o.settle(r, &v)
	}
	return o.end()
}

// Late reports that a request is taking longer than it should. The request stays in flight.
func (o *Op) Late(id int) []Action {
	o.begin()
	switch r := o.requests[id]; {
	case o.over || r.state != asked:
	case r.group != nil:
		o.hedgeGroup(r.group, r)
	case r.groups == 0:
		o.split(r, r.runs, nil)
		o.hedgeBorrowers(r)
	}
	return o.end()
}

// Refreshed reports the result of a Refresh of a segment's placement.
func (o *Op) Refreshed(id layout.SegmentID, err error) []Action {
	o.begin()
	if o.over {
		return o.end()
	}
	o.segmentState(id).refresh = fresh
	for i := 0; i < len(o.requests) && !o.over; i++ { // fail may add requests
		r := o.requests[i]
		switch {
		case r.Segment != id || r.state != parked:
		case err != nil:
			o.fail(r, errs.As(err, errs.Unavailable, "find shard"))
		default:
			r.resent = true
			o.ask(r)
		}
	}
	return o.end()
}

// Decoded reports the result of a Decode. A nil err means that the group's bytes are in the buffer and verified.
func (o *Op) Decoded(g *Group, err error) []Action {
	o.begin()
	if !o.over && g.group.state == decoding {
		o.decoded(g.group, err)
	}
	return o.end()
}

// Abort ends the read at the shell's request. Either its context has ended, or a shard replied that it cannot meet the
// deadline and no other shard may be asked.
func (o *Op) Abort(err error) []Action {
	o.begin()
	if !o.over {
		o.failRead(err)
	}
	return o.end()
}

func (o *Op) begin() {
	clear(o.actions)
	o.actions = o.actions[:0]
}

// end finishes an event, and adds Done if nothing is left to read.
func (o *Op) end() []Action {
	if !o.over && o.left == 0 {
		o.finish(Action{Kind: Done})
	}
	return o.actions
}

func (o *Op) do(a Action) { o.actions = append(o.actions, a) }

// finish cancels the requests in flight and emits the last action.
func (o *Op) finish(last Action) {
	o.over = true
	for _, r := range o.requests {
		o.drop(r)
	}
	o.settleDisputes(last.Kind == Done)
	o.do(last)
}

func (o *Op) failRead(err error) { o.finish(Action{Kind: Fail, Err: err}) }

// drop ends a request that is not needed any more.
func (o *Op) drop(r *Request) {
	switch r.state {
	case asked:
		o.do(Action{Kind: Cancel, Request: r})
		r.state = dropped
	case parked, unsent:
		r.state = dropped
	}
}

func (o *Op) ask(r *Request) {
	r.state = asked
	o.do(Action{Kind: Send, Request: r})
}

// settle handles a request's outcome.
func (o *Op) settle(r *Request, v *Verdict) {
	if v.Err == nil && len(v.Bad) == 0 {
		r.state = good
		o.succeed(r, v)
		return
	}
	if v.damaged > 0 {
		o.reportBlock(r, v.damagedAt, errs.New(errs.Corrupt, "", "%s in a reply", layout.CountText(v.damaged, "wrong block", "wrong blocks")))
	}
	if v.dispute != nil {
		r.state = failed
		o.addDispute(v.dispute, r)
	}
	switch kind := errs.KindOf(v.Err); {
	case o.over:
	case kind == errs.OK:
		o.corrupt(r, v)
	case v.dispute != nil:
		o.peerFailed(r.group, r, v.Err)
	case isFatal(kind):
		r.state = failed
		o.failRead(v.Err)
	case kind == errs.TooLarge && r.group != nil && len(r.group.runs) > 1:
		r.state = failed
		o.splitGroup(r.group, r.group.runs)
	case (kind == errs.NotHere || kind == errs.StaleGeneration) && !r.resent:
		o.park(r)
	default:
		o.fail(r, v.Err)
	}
}

// reportBlock reports a wrong block in a request's reply.
func (o *Op) reportBlock(r *Request, at layout.ShardOffset, evidence error) {
	o.do(Action{Kind: Report, Request: r, Segment: r.Segment, Shard: r.Shard, Reason: errs.Corrupt, Offset: at, InPlace: !r.Degraded(), Err: evidence})
}

// isFatal reports whether an error kind is the reader's own fault, so that other shards would return it too.
func isFatal(k errs.Kind) bool {
	switch k {
	case errs.InvalidArgument, errs.StaleEpoch, errs.LeaseLost, errs.Unauthenticated, errs.PermissionDenied, errs.Version:
		return true
	}
	return false
}

// park makes a request wait for its segment's placement.
func (o *Op) park(r *Request) {
	s := o.segmentState(r.Segment)
	switch s.refresh {
	case notAsked:
		s.refresh = asking
		r.state = parked
		o.do(Action{Kind: Refresh, Segment: r.Segment})
	case asking:
		r.state = parked
	case fresh: // it was sent before the refresh finished
		r.resent = true
		o.ask(r)
	}
}

// succeed handles a valid reply.
func (o *Op) succeed(r *Request, v *Verdict) {
	if r.group != nil {
		o.unitArrived(r.group, r, v)
		return
	}
	o.abandonAll(r)
	o.left--
	o.deliverLoans(r)
}

// corrupt handles a reply with bad blocks. Only those blocks are reconstructed.
func (o *Op) corrupt(r *Request, v *Verdict) {
	bad := r.badRuns(v.Bad)
	if plantedbug.Is(plantedbug.FirstRotOnly) {
		bad = bad[:1]
	}
	err := errs.New(errs.Corrupt, "", "%d blocks from %d on", len(v.Bad), bad[0].offset)
	r.state = failed
	switch {
	case r.group != nil:
		o.peerFailed(r.group, r, err)
	default: // the groups of a late request cover more than the bad blocks
		o.abandonAll(r)
		o.replace(r, bad, err)
		o.cancelLoans(r, err)
	}
}

// fail handles a request that returned no data.
func (o *Op) fail(r *Request, err error) {
	kind := errs.KindOf(err)
	o.do(Action{Kind: Report, Segment: r.Segment, Shard: r.Shard, Reason: kind, Offset: r.runs[0].offset})
	r.state = failed
	if kind != errs.Corrupt { // corruption need not affect the whole shard
		s := o.segmentState(r.Segment)
		s.bad, s.kind = s.bad.With(r.Shard), worse(s.kind, kind)
	}
	switch {
	case r.group != nil:
		o.peerFailed(r.group, r, err)
	case r.groups > 0:
		o.ownerFailed(r, err)
	default:
		o.replace(r, r.runs, err)
		o.cancelLoans(r, err)
	}
}

// segmentState returns the read's state for a segment, and creates it if necessary.
func (o *Op) segmentState(id layout.SegmentID) *segment {
	for i := range o.segments {
		if o.segments[i].id == id {
			return &o.segments[i]
		}
	}
	o.segments = append(o.segments, segment{id: id})
	return &o.segments[len(o.segments)-1]
}

// badRuns returns the parts of the request's runs that hold the given blocks, with adjacent blocks merged.
func (r *Request) badRuns(blocks []int) (bad []run) {
	first, i := 0, 0
	for _, p := range r.runs {
		n := p.length / layout.BlockSize
		from := i
		for ; i < len(blocks) && blocks[i] < first+n; i++ {
			if i > from && blocks[i] == blocks[i-1]+1 {
				bad[len(bad)-1].length += layout.BlockSize
				continue
			}
			bad = append(bad, p.part((blocks[i]-first)*layout.BlockSize, layout.BlockSize))
		}
		first += n
	}
	return bad
}
