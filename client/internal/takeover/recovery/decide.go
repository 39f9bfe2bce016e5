package recovery

import (
	"fmt"
	"slices"
	"strings"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/stripe"
)

// Plan is what a recoverer does.
type Plan struct {
	Cut     layout.Seq    // the log's last seq
	Flushed layout.Seq    // highest flushed seq in any header
	Seals   []stripe.Seal // one for each input segment, in its order; for CloseEpoch
	Tail    []Tail        // ascending by seq; append again and sync before CloseEpoch
	Lost    Lost          // with Input.Accept
	// InPlace are the seals to use, with Input.Accept, if too few servers are left to copy the tail to. They keep
	// the tail where it is, and the shards that lack it are rebuilt.
	InPlace []stripe.Seal
	// Blocked says, with an error, who must come back, and Standing which seq they keep
	// out of reach that is known to stand; 0: it is not known of any.
	Blocked  []Blocker
	Standing layout.Seq
}

// Lost is what some answer showed above the cut, and was given up. What no answer
// showed is lost as well.
type Lost struct {
	Stripes uint64
	Last    layout.Seq // 0: none
	Blocks  uint64     // written by them, as far as a header could be read
}

// Tail is a standing stripe that no seal holds (R8). The caller decodes it from Have and
// appends it again, with the same seq and the new epoch. It may be at or below Plan.Flushed.
type Tail struct {
	Header  *stripe.Header // of one of those that have it
	Segment layout.SegmentID
	Have    layout.Mask // shards that have it for sure
}

// Blocker is a shard that keeps a recovery from deciding.
type Blocker struct {
	Segment layout.SegmentID
	Shard   layout.ShardIndex
	Server  layout.ServerID
	Seq     layout.Seq // 0: the shard as a whole
	Reason  string
	Silent  bool // its server did not answer
}

// String names server, shard and reason.
func (b Blocker) String() string {
	s := fmt.Sprintf("shard %d/%d on server %d", b.Segment, b.Shard, b.Server)
	if b.Seq != 0 {
		s += fmt.Sprintf(", seq %d", b.Seq)
	}
	return s + ": " + b.Reason
}

// Decide tells what stands (R1 to R9). Errors: Unavailable when fewer
// than k shards of a segment answered, Undecided when the first seq that does
// not stand may yet stand or one that is known to stand may be out of reach,
// Corrupt when two headers of a copy contradict each other or a flushed stripe fell.
// With an error the plan holds only Blocked and Standing.
//
// With Input.Accept the log ends at the last seq that stands, whatever is undecided
// above it. What a cut, a root or a seal vouches for can't be given up, as nothing
// could tell where in the log it is missing. Error: InvalidArgument when the log
// ends lower than what was accepted.
func Decide(in Input) (Plan, error) {
	away := append(unanswered(in.Segments), blind(in.Segments)...)
	if in.Accept == nil {
		if blocked := unanswered(in.Segments); len(blocked) > 0 {
			return refuse(errs.Unavailable, blocked, "too few shards answered")
		}
		if len(away) > 0 {
			return refuse(errs.Undecided, away, "unreachable shards may hold another stripe")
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
	if seq, blocked := l.unsure(must); seq != 0 {
		p, err := refuse(errs.Undecided, blocked, "seq %d is committed, but only unavailable shards may have it", seq)
		p.Standing = seq
		return p, err
	}
	cut, blocked := l.end()
	switch {
	case cut < l.decided && len(away) > 0:
		return refuse(errs.Undecided, away, "the log is committed up to seq %d, but seq %d is unreachable", l.decided, cut+1)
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

// planWithLoss takes what stands, in order, and gives up the rest.
func (l *log) planWithLoss(cut layout.Seq) (Plan, error) {
	if cut < *l.in.Accept {
		return Plan{}, errs.New(errs.InvalidArgument, "recover volume", "the log is recoverable only up to seq %d, but loss was accepted only after seq %d", cut, *l.in.Accept).
			WithHint("bring servers back, or accept the loss after seq %d", cut)
	}
	if l.in.Blind() {
		if p, err := l.unseen(cut); err != nil {
			return p, err
		}
	}
	l.flushed = min(l.flushed, cut)
	return Plan{Cut: cut, Flushed: l.flushed, Seals: l.seals(cut, l.sealed), Tail: l.tail(cut),
		Lost: l.lost(cut), InPlace: l.seals(cut, l.standing)}, nil
}

// unseen refuses a loss that would take stripes below the cut along, which no answer shows:
// those that the root's map names in a blind segment, and those in the gaps of a seal's range.
func (l *log) unseen(cut layout.Seq) (Plan, error) {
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

// refuse makes the error that names who must come back.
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

// unanswered names the silent shards of segments of which fewer than k answered.
func unanswered(segments []Segment) (out []Blocker) {
	for i := range segments {
		s := &segments[i]
		if silent := s.shards(func(sh *Shard) bool { return sh.State == Silent }); len(s.Shards)-silent.Count() < int(s.Geometry.K) {
			out = s.block(out, silent, 0)
		}
	}
	return out
}

// blind names the shards of segments in which a stripe may lie unseen.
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

// shards is the set of those that match; shards that are missing are silent.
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
