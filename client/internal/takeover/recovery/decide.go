package recovery

import (
	"fmt"
	"slices"
	"strings"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/stripe"
)

// Plan describes the actions that a recoverer must take.
type Plan struct {
	Cut     layout.Seq    // the log's last seq
	Flushed layout.Seq    // highest flushed seq in any header
	Seals   []stripe.Seal // one for each input segment, in its order; for CloseEpoch
	Tail    []Tail        // ascending by seq; append again and sync before CloseEpoch
	Lost    Lost          // set only with Input.Accept
	// InPlace are the seals to use, with Input.Accept, if too few servers are left to copy the tail to. They keep
	// the tail where it is, and the shards that lack it are rebuilt.
	InPlace []stripe.Seal
	// Blocked and Standing are set only with an error. Blocked lists the shards that must become available again.
	// Standing is the seq of a stripe that recovery must keep but cannot read without those shards, or 0 if
	// none is known.
	Blocked  []Blocker
	Standing layout.Seq
}

// Lost describes the discarded stripes above the cut that appeared in some shard's answer. Stripes that appeared in no
// answer are lost as well, but are not counted.
type Lost struct {
	Stripes uint64
	Last    layout.Seq // 0 means none
	Blocks  uint64     // blocks that those stripes wrote, counted from the readable headers
}

// Tail is a stripe that stands but is in no seal (R8 in doc.go). The caller decodes it from Have and
// appends it again, with the same seq and the new epoch. It may be at or below Plan.Flushed.
type Tail struct {
	Header  *stripe.Header // from one of the shards that have the stripe
	Segment layout.SegmentID
	Have    layout.Mask // shards that are known to have the stripe
}

// Blocker is a shard that keeps a recovery from deciding.
type Blocker struct {
	Segment layout.SegmentID
	Shard   layout.ShardIndex
	Server  layout.ServerID
	Seq     layout.Seq // 0 means the shard as a whole
	Reason  string
	Silent  bool // its server did not answer
}

// String returns the shard, its server and the reason.
func (b Blocker) String() string {
	s := fmt.Sprintf("shard %d/%d on server %d", b.Segment, b.Shard, b.Server)
	if b.Seq != 0 {
		s += fmt.Sprintf(", seq %d", b.Seq)
	}
	return s + ": " + b.Reason
}

// Decide determines which stripes stand, that is, are kept (R1 to R9). It returns Unavailable if fewer than k
// shards of a segment answered. It returns Undecided if the first seq that does not stand may yet prove to
// stand, or if a seq that is known to stand may be unreachable. It returns Corrupt if two headers of a copy
// contradict each other, or a flushed stripe does not stand. With an error, the plan holds only Blocked and
// Standing.
//
// With Input.Accept, the log ends at the last seq that stands, even if later ones are undecided. Stripes that an
// earlier cut, a root or a seal covers cannot be discarded, because nothing would show where the log has a gap. Decide
// returns InvalidArgument if the log ends below the accepted seq.
func Decide(in Input) (Plan, error) {
	unreachable := append(unanswered(in.Segments), blind(in.Segments)...)
	if in.Accept == nil {
		if blocked := unanswered(in.Segments); len(blocked) > 0 {
			return refuse(errs.Unavailable, blocked, "too few shards answered")
		}
		if len(unreachable) > 0 {
			return refuse(errs.Undecided, unreachable, "unreachable shards may hold another stripe")
		}
	}
	l := newLog(in)
	for i := range in.Segments {
		if err := l.read(&in.Segments[i]); err != nil {
			return Plan{}, err
		}
	}
	must := l.flushed
	if in.Accept != nil {
		must = l.decided
	}
	if seq, blocked := l.firstUncertain(must); seq != 0 {
		p, err := refuse(errs.Undecided, blocked, "seq %d is committed, but only unavailable shards may have it", seq)
		p.Standing = seq
		return p, err
	}
	cut, blocked := l.end()
	switch {
	case cut < l.decided && len(unreachable) > 0:
		return refuse(errs.Undecided, unreachable, "the log is committed up to seq %d, but seq %d is unreachable", l.decided, cut+1)
	case cut < l.decided:
		return Plan{}, errs.New(errs.Corrupt, "recover volume", "the log is committed up to seq %d, but seq %d is missing: more is lost than the parity covers", l.decided, cut+1)
	case in.Accept != nil:
		return l.planWithLoss(cut)
	case len(blocked) > 0:
		return refuse(errs.Undecided, blocked, "cannot determine whether seq %d was committed", cut+1)
	case l.flushed > cut:
		return Plan{}, errs.New(errs.Corrupt, "recover volume", "the log ends at seq %d, and seq %d was flushed: more is lost than the parity covers", cut, l.flushed)
	}
	return Plan{Cut: cut, Flushed: l.flushed, Seals: l.seals(cut, l.sealed), Tail: l.tail(cut)}, nil
}

// planWithLoss returns a plan that keeps the stripes up to the cut and discards the rest.
func (l *log) planWithLoss(cut layout.Seq) (Plan, error) {
	if cut < *l.in.Accept {
		return Plan{}, errs.New(errs.InvalidArgument, "recover volume", "the log is recoverable only up to seq %d, but loss was accepted only after seq %d", cut, *l.in.Accept).
			WithHint("bring servers back, or accept the loss after seq %d", cut)
	}
	if l.in.Blind() {
		if p, err := l.checkUnseenStripes(cut); err != nil {
			return p, err
		}
	}
	l.flushed = min(l.flushed, cut)
	return Plan{Cut: cut, Flushed: l.flushed, Seals: l.seals(cut, l.sealed), Tail: l.tail(cut),
		Lost: l.lost(cut), InPlace: l.seals(cut, l.standing)}, nil
}

// checkUnseenStripes refuses to accept a loss that would also drop stripes below the cut that appear in no answer.
// Those are the stripes that the root's map references in a blind segment, and the stripes in the gaps of a
// seal's range.
func (l *log) checkUnseenStripes(cut layout.Seq) (Plan, error) {
	named := slices.DeleteFunc(slices.Clone(l.in.Segments), func(s Segment) bool { return !slices.Contains(l.in.Below.Named, s.ID) })
	if blocked := blind(named); len(blocked) > 0 {
		return refuse(errs.Undecided, blocked, "the log is committed up to seq %d, but part of it may be on unreachable shards", l.in.Covers)
	}
	sealed := slices.Sorted(slices.Values(l.in.Below.Sealed))
	for seq := l.in.Covers + 1; seq <= cut; seq++ {
		if _, held := slices.BinarySearch(sealed, seq); !held && l.latest(seq) == nil {
			return refuse(errs.Undecided, blind(l.in.Segments), "the log is committed up to seq %d, but seq %d is unreachable", cut, seq)
		}
	}
	return Plan{}, nil
}

// refuse returns an error that names the shards that must become available again.
func refuse(kind errs.Kind, blocked []Blocker, format string, args ...any) (Plan, error) {
	names := make([]string, 0, 4)
	for i, b := range blocked {
		if i == cap(names)-1 && len(blocked) > cap(names) {
			names = append(names, fmt.Sprintf("and %d more", len(blocked)-i))
			break
		}
		names = append(names, b.String())
	}
	err := errs.New(kind, "recover volume", format+"; %s", append(args, strings.Join(names, "; "))...)
	return Plan{Blocked: blocked}, err.WithHint("bring the named servers back, with their devices")
}

// unanswered returns the unresponsive shards of each segment in which fewer than k shards answered.
func unanswered(segments []Segment) (out []Blocker) {
	for i := range segments {
		s := &segments[i]
		if silent := s.shards(func(sh *Shard) bool { return sh.State == Silent }); len(s.Shards)-silent.Count() < int(s.Geometry.K) {
			out = s.block(out, silent, 0)
		}
	}
	return out
}

// blind returns the shards with unknown contents in each segment that may hold a stripe that appears in no answer.
func blind(segments []Segment) (out []Blocker) {
	for i := range segments {
		s, g := &segments[i], segments[i].Geometry
		unknown := s.shards(func(sh *Shard) bool { return sh.State != Listed })
		if unknown&g.ParityMask() == g.ParityMask() && unknown&g.DataMask() != 0 {
			out = s.block(out, unknown, 0)
		}
	}
	return out
}

// shards returns the set of shards that match. Shards without an answer have the state Silent.
func (s *Segment) shards(match func(*Shard) bool) (m layout.Mask) {
	for i := range s.Shards {
		if match(&s.Shards[i]) {
			m = m.With(layout.ShardIndex(i))
		}
	}
	return m
}

// block appends a blocker for each shard of the set.
func (s *Segment) block(out []Blocker, m layout.Mask, seq layout.Seq) []Blocker {
	for ; m != 0; m &= m - 1 {
		i, _ := m.Nth(0)
		sh := &s.Shards[i]
		b := Blocker{Segment: s.ID, Shard: i, Server: sh.Server, Seq: seq, Reason: sh.Reason, Silent: sh.State == Silent}
		if st, listed := sh.find(seq); listed {
			b.Reason = st.Reason
		} else {
			b.Seq = 0
		}
		if b.Reason == "" {
			b.Reason = [...]string{"no answer", "contents unknown", "contents unknown"}[sh.State]
		}
		out = append(out, b)
	}
	return out
}
