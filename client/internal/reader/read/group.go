package read

import (
	"fmt"
	"slices"
	"strings"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/blocksum"
	"strake/proto/frame"
	"strake/proto/stripe"
)

// groupState is the state of a group. A group collects units, becomes complete, and is then decoded. It may instead get
// stuck for lack of units, or be abandoned because it is no longer needed.
type groupState uint8

const (
	collecting groupState = iota
	complete
	decoding
	decodedOK
	stuck
	abandoned
)

// group decodes runs of one lost shard whose stripes have the same data units, so that the same
// participants serve all of them. It has the same size limits as a request. Its owner is a direct request:
// one that reads wanted blocks straight into the caller's buffer. A group may reuse the rows that other
// direct requests read, instead of fetching them again. Such rows are called a loan; see lend.go.
type group struct {
	id    int
	owner *Request // the direct request that failed or is late
	runs  []run
	state groupState
	need  int         // number of units needed
	asked layout.Mask // participants asked, including those that failed
	gone  layout.Mask // participants that failed
	good  layout.Mask // once complete: the participants to decode from
	why   []string    // why the lost shard and the failed participants failed
	kind  errs.Kind   // Deadline if a shard only ran out of time, else Unavailable if one may recover, else Corrupt
	mixed bool        // a participant failed in some blocks, not in all

	loans           []loan       // from shards that direct requests read
	lent            layout.Mask  // the subset of asked whose loans are still valid
	headerless      layout.Mask  // participants that sent valid units without a header
	headersRequired bool         // the group no longer borrows, and requests headers from every participant
	suspectRuns     []suspectRun // loans from which a decode failed

	peers    [layout.MaxShards]*Request
	versions []version        // the stripes that valid units belong to; only one unless a shard is stale
	headers  []*stripe.Header // once complete: per run
	public   Group
}

// version is a stripe as described by the headers of some participants.
type version struct {
	headers []*stripe.Header // per run
	good    layout.Mask
}

// Group is what the shell is to decode.
type Group struct {
	ID    int
	group *group
}

// String describes the group in one line.
func (g *Group) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "group %d: shard %d/%d from", g.ID, g.group.owner.Segment, g.group.owner.Shard)
	for p := g.group.good; p != 0; p &= p - 1 {
		s, _ := p.Nth(0)
		fmt.Fprintf(&b, " %d", s)
	}
	b.WriteString(" into")
	for _, r := range g.group.runs {
		fmt.Fprintf(&b, " %d+%d", r.into, r.length)
	}
	return b.String()
}

// Geometry returns the segment's geometry.
func (g *Group) Geometry() layout.Geometry { return g.group.owner.Geometry }

// Peers returns the requests whose bytes Decode needs. Its other inputs are in the caller's buffer, at the spans that
// Loans returns.
func (g *Group) Peers() (peers [layout.MaxShards]*Request) {
	for p := g.group.good &^ g.group.lent; p != 0; p &= p - 1 {
		s, _ := p.Nth(0)
		peers[s] = g.group.peers[s]
	}
	return peers
}

// replace starts reconstructing the runs of a request that failed or was never sent.
func (o *Op) replace(r *Request, runs []run, err error) {
	r.state = failed
	o.split(r, runs, err)
}

// split divides runs into groups. err is nil if their request is only late.
func (o *Op) split(r *Request, runs []run, err error) {
	first := len(o.groups)
	var g *group
	headers := 0
	for _, p := range runs {
		size := headerLen(&p)
		if g == nil || g.runs[0].shape.Data != p.shape.Data || headers+size > frame.MaxMeta {
			g = o.newGroup(r, p)
			if err != nil {
				g.recordFailure(r.Shard, err)
			}
			headers = 4
		}
		g.runs = append(g.runs, p)
		headers += size
	}
	r.groups = len(o.groups) - first
	for i := first; i < len(o.groups) && !o.over; i++ {
		o.requestUnits(o.groups[i])
	}
}

// newGroup returns an empty group for runs like p.
func (o *Op) newGroup(owner *Request, p run) *group {
	n := len(o.groups)
	if n < cap(o.groups) {
		o.groups = o.groups[:n+1]
	} else {
		o.groups = append(o.groups, nil)
	}
	if o.groups[n] == nil {
		o.groups[n] = &group{}
	}
	g := o.groups[n]
	*g = group{id: n, owner: owner, need: p.shape.Data.Count(), kind: errs.Corrupt,
		runs: g.runs[:0], why: g.why[:0], loans: g.loans[:0], versions: g.versions[:0]}
	g.public = Group{n, g}
	return g
}

// splitGroup replaces a group with one group for each of the parts.
func (o *Op) splitGroup(g *group, parts []run) {
	o.abandon(g)
	g.owner.groups += len(parts) - 1
	first := len(o.groups)
	for _, p := range parts {
		one := o.newGroup(g.owner, p)
		one.headersRequired, one.suspectRuns = g.headersRequired, g.suspectRuns
		one.runs = append(one.runs, p)
		if g.owner.state == failed {
			one.why, one.kind = append(one.why, g.why[0]), g.kind
		}
	}
	for i := first; i < first+len(parts) && !o.over; i++ {
		o.requestUnits(o.groups[i])
	}
}

// blocks splits a group's runs into single blocks.
func (g *group) blocks() (parts []run) {
	for _, r := range g.runs {
		for at := 0; at < r.length; at += layout.BlockSize {
			parts = append(parts, r.part(at, layout.BlockSize))
		}
	}
	return parts
}

// headerLen estimates the maximum encoded size of a run's stripe header and sums.
func headerLen(p *run) int {
	unit := int(p.shape.UnitBlocks())
	participants, blocks := p.geometry.Participants(p.shape).Count(), p.shape.Data.Count()*unit
	return (&stripe.Header{}).EncodedLen() + 16*blocks + 4*participants*unit + blocksum.EncodedLen(p.length/layout.BlockSize)
}

// requestUnits asks as many more participants as the group needs. It prefers shards that direct requests already read, then
// other data shards. Shards on busy servers come last.
func (o *Op) requestUnits(g *group) {
	r := &g.runs[0]
	bad := o.segmentState(r.segment).bad
	free := r.geometry.Participants(r.shape).Without(r.shard) &^ g.asked &^ bad
	o.borrow(g, free)
	free &^= g.lent
	for g.wants() > 0 || !g.hasHeaderSource() {
		s, ok := free.Nth(0)
		switch {
		case ok:
			if o.Load != nil {
				s = o.Load.LeastBusy(r.segment, free)
			}
			free = free.Without(s)
		case g.wants() > 0:
			o.handleTooFewUnits(g)
			return
		default: // ask one of the participants again, this time with headers
			s, _ = (g.asked &^ g.gone &^ g.lent).Nth(0)
			g.headerless = g.headerless.Without(s)
			o.drop(g.peers[s])
		}
		o.requestUnit(g, s, !g.hasHeaderSource())
	}
}

// requestUnit sends a request to one participant, optionally for its headers too. At least one participant must send
// headers, because they hold the checksums of the decoded blocks.
func (o *Op) requestUnit(g *group, s layout.ShardIndex, headers bool) {
	r := o.newRequest(g.owner.Segment, g.owner.Geometry, s)
	r.group, r.Headers = g, g.headersRequired || headers
	g.asked = g.asked.With(s)
	for _, p := range g.runs {
		r.add(p)
	}
	g.peers[s] = r
	o.ask(r)
}

// hasHeaderSource reports whether a participant sends headers or has sent them.
func (g *group) hasHeaderSource() bool {
	for p := g.asked &^ g.gone &^ g.lent; p != 0; p &= p - 1 {
		s, _ := p.Nth(0)
		if g.peers[s].Headers {
			return true
		}
	}
	return false
}

// handleTooFewUnits handles a group that has too few participants. If some of them are bad in only some
// blocks, each block may still have enough valid units, so the blocks are tried separately. If the group's
// owner is only late, the owner may still succeed.
func (o *Op) handleTooFewUnits(g *group) {
	if parts := g.blocks(); (g.mixed || len(g.versions) > 1) && len(parts) > 1 {
		o.splitGroup(g, parts)
		return
	}
	g.state = stuck
	o.cancelPeers(g, g.asked)
	if g.owner.state == failed {
		o.failRead(g.failure(o.segmentState(g.runs[0].segment)))
	}
}

// cancelPeers cancels the requests to participants that are no longer needed.
func (o *Op) cancelPeers(g *group, set layout.Mask) {
	for ; set != 0; set &= set - 1 {
		s, _ := set.Nth(0)
		if r := g.peers[s]; r != nil {
			o.drop(r)
		}
	}
}

// failure returns an error that names the segment, the failed shards and their reasons.
func (g *group) failure(known *segment) error {
	r := &g.runs[0]
	kind, why := g.kind, g.why
	for p := known.bad & r.geometry.Participants(r.shape) &^ g.gone &^ g.asked; p != 0; p &= p - 1 {
		if s, _ := p.Nth(0); s != r.shard {
			why = append(why, fmt.Sprintf("shard %d failed earlier", s))
			kind = worse(kind, known.kind)
		}
	}
	for p := g.minority(); p != 0; p &= p - 1 {
		s, _ := p.Nth(0)
		why = append(why, fmt.Sprintf("shard %d has a different stripe at this offset", s))
	}
	return errs.New(kind, fmt.Sprintf("read segment %d at %d", r.segment, r.offset), "%d of %d units are needed, and %d failed: %s",
		g.need, r.geometry.Participants(r.shape).Count(), len(why), strings.Join(why, "; "))
}

// recordFailure records why a shard cannot be used.
func (g *group) recordFailure(s layout.ShardIndex, err error) {
	g.kind = worse(g.kind, errs.KindOf(err))
	g.why = append(g.why, fmt.Sprintf("shard %d %v (%v)", s, errs.KindOf(err), err))
}

// worse combines the error kind of a read so far with that of another failed shard. The result is Deadline if either
// shard only ran out of time, because more time would have helped. Otherwise it is Unavailable if either may recover,
// and Corrupt if neither can.
func worse(kind, other errs.Kind) errs.Kind {
	switch {
	case other == errs.Deadline:
		return errs.Deadline
	case other == errs.Corrupt || kind == errs.Deadline:
		return kind
	}
	return errs.Unavailable
}

// hedgeGroup hedges a group's late request by asking one more participant. It requests headers too, because
// this may be the last participant available and the one that should send them may turn out to hang.
func (o *Op) hedgeGroup(g *group, late *Request) {
	if g.state != collecting {
		return
	}
	r := &g.runs[0]
	free := r.geometry.Participants(r.shape).Without(r.shard) &^ g.asked &^ o.segmentState(r.segment).bad
	if s, ok := free.Nth(0); ok && late.state == asked {
		o.requestUnit(g, s, true)
	}
}

// hedgeBorrowers asks one more participant for each group that waits for a late request's rows.
func (o *Op) hedgeBorrowers(late *Request) {
	for i := 0; i < len(o.groups) && !o.over; i++ {
		if g := o.groups[i]; g.borrows(late) {
			o.hedgeGroup(g, late)
		}
	}
}

// peerFailed continues a group without a participant that failed.
func (o *Op) peerFailed(g *group, r *Request, err error) {
	g.gone = g.gone.With(r.Shard)
	g.mixed = g.mixed || errs.KindOf(err) == errs.Corrupt
	g.recordFailure(r.Shard, err)
	if g.state == collecting {
		o.requestUnits(g)
	}
}

// unitArrived handles a valid unit from a participant. The group is complete when it has enough units, and the participants
// that sent headers agree on the stripe.
func (o *Op) unitArrived(g *group, r *Request, v *Verdict) {
	if g.state != collecting {
		return
	}
	if !r.Headers {
		g.headerless = g.headerless.With(r.Shard)
		if len(g.versions) > 0 {
			o.tryComplete(g, g.majority())
		}
		return
	}
	at := g.versionOf(v.headers)
	at.good = at.good.With(r.Shard)
	o.tryComplete(g, at)
}

// tryComplete completes the group if enough participants agree on a version. Participants that lend their
// rows or sent no header count as agreeing, because the decoded result is verified anyway.
func (o *Op) tryComplete(g *group, at *version) {
	good := at.good | g.deliveredLoans() | g.headerless
	if good.Count() < g.need {
		o.requestUnits(g) // in case the last unit disagrees with the others
		return
	}
	g.state, g.good, g.headers = complete, at.good|firstOf(good&^at.good, g.need-at.good.Count()), at.headers
	for p := g.minority(); p != 0; p &= p - 1 {
		s, _ := p.Nth(0)
		o.do(Action{Kind: Report, Segment: g.owner.Segment, Shard: s, Reason: errs.Corrupt, Offset: g.runs[0].offset})
	}
	o.cancelPeers(g, g.asked)
	o.advance(g.owner)
}

// firstOf returns the first n members of a set.
func firstOf(m layout.Mask, n int) (first layout.Mask) {
	for ; n > 0; n-- {
		s, _ := m.Nth(0)
		first, m = first.With(s), m.Without(s)
	}
	return first
}

// versionOf finds or adds the version that headers belong to. All headers of one stripe are equal except for the shard.
func (g *group) versionOf(headers []*stripe.Header) *version {
	same := func(a, b *stripe.Header) bool {
		return a.Epoch == b.Epoch && a.Seq == b.Seq && a.Blocks == b.Blocks && slices.Equal(a.CRCs, b.CRCs)
	}
	for i := range g.versions {
		if slices.EqualFunc(g.versions[i].headers, headers, same) {
			return &g.versions[i]
		}
	}
	g.versions = append(g.versions, version{headers: headers})
	return &g.versions[len(g.versions)-1]
}

// majority is the version that the most participants have.
func (g *group) majority() *version {
	majority := 0
	for i := range g.versions {
		if g.versions[i].good.Count() > g.versions[majority].good.Count() {
			majority = i
		}
	}
	return &g.versions[majority]
}

// minority returns the participants that disagree with the most common version.
func (g *group) minority() (m layout.Mask) {
	if len(g.versions) < 2 {
		return 0
	}
	majority := g.majority()
	for i := range g.versions {
		if at := &g.versions[i]; at != majority {
			m |= at.good
		}
	}
	return m
}

// advance decodes a request's complete groups. A request that is only late keeps its buffer until all its groups are
// complete, and is then canceled.
func (o *Op) advance(owner *Request) {
	if owner.state != failed {
		for _, g := range o.groups {
			if g.owner == owner && g.state != complete && g.state != abandoned {
				return
			}
		}
		o.drop(owner)
		owner.state = failed
	}
	for _, g := range o.groups {
		if g.owner == owner && g.state == complete {
			g.state = decoding
			o.do(Action{Kind: Decode, Group: &g.public})
		}
	}
}

// ownerFailed handles the failure of a late request. The read now depends on its groups alone.
func (o *Op) ownerFailed(r *Request, err error) {
	for _, g := range o.groups {
		if g.owner != r || o.over {
			continue
		}
		g.recordFailure(r.Shard, err)
		if g.state == stuck {
			o.failRead(g.failure(o.segmentState(r.Segment)))
		}
	}
	if !o.over {
		o.advance(r)
	}
}

// abandon stops a group whose owner answered after all.
func (o *Op) abandon(g *group) {
	g.state = abandoned
	for _, r := range g.peers {
		if r != nil {
			o.drop(r)
		}
	}
}

// abandonAll stops all groups of a direct request.
func (o *Op) abandonAll(owner *Request) {
	for _, g := range o.groups {
		if g.owner == owner {
			o.abandon(g)
		}
	}
}
