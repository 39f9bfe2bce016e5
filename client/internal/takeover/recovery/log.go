package recovery

import (
	"cmp"
	"slices"

	"strake/internal/layout"
	"strake/internal/plantedbug"
	"strake/proto/stripe"
)

// log holds all that is known about a volume's unsealed stripes. A stripe may have copies in several
// segments, each of which stands (is kept), falls (is dropped) or is undecided. R1 to R9 refer to the rules
// in doc.go.
type log struct {
	in       Input
	decided  layout.Seq  // a cut, a root or a seal confirms the log up to here
	flushed  layout.Seq  // the log must stand up to here; never below decided
	segments [][]*copyOf // by input segment, ascending by seq
	bySeq    map[layout.Seq][]*copyOf
}

// newLog returns a log with its sealed segments sorted. Those above LastCut were sealed by a live writer, so they hold
// only flushed stripes.
func newLog(in Input) *log {
	if plantedbug.Is(plantedbug.LastCutTrusted) {
		in.Covers = in.LastCut
	}
	l := &log{in: in, decided: in.LastCut, bySeq: map[layout.Seq][]*copyOf{}}
	l.in.Sealed = slices.Clone(in.Sealed)
	slices.SortFunc(l.in.Sealed, func(a, b Sealed) int { return cmp.Compare(a.First, b.First) })
	for _, s := range in.Sealed {
		l.decided = max(l.decided, s.Last)
	}
	l.flushed = max(in.Flushed, l.decided)
	return l
}

// read sets the verdicts of a segment's copies, in seq order.
func (l *log) read(s *Segment) error {
	copies, err := s.copies()
	if err != nil {
		return err
	}
	before := &copyOf{verdict: stands}
	for _, c := range copies {
		if c.header != nil && !l.in.Restored {
			l.flushed = max(l.flushed, c.header.Flushed)
		}
		c.setVerdict()
		if before.verdict != stands && c.verdict != falls {
			c.verdict, c.blocked = before.verdict, before.blocked
		}
		before = c
		l.bySeq[c.seq] = append(l.bySeq[c.seq], c)
	}
	l.segments = append(l.segments, copies)
	return nil
}

// end finds the log's last seq (R3, R4). blocked is not empty when the seq
// after it is undecided.
func (l *log) end() (cut layout.Seq, blocked []Blocker) {
	cut = l.in.Covers
	sealed := l.in.Sealed
	for {
		seq := cut + 1
		for len(sealed) > 0 && sealed[0].Last < seq {
			sealed = sealed[1:]
		}
		if len(sealed) > 0 && sealed[0].First <= seq {
			cut = sealed[0].Last
			continue
		}
		var ok bool
		ok, blocked = l.seqStands(seq)
		if !ok && plantedbug.Is(plantedbug.SeqGapNotCut) && l.nextStanding(seq) > seq {
			cut = l.nextStanding(seq)
			continue
		}
		if !ok {
			return cut, blocked
		}
		cut = seq
	}
}

// nextStanding returns the first standing seq after seq. Only a planted bug uses it, to continue past a gap.
func (l *log) nextStanding(seq layout.Seq) (next layout.Seq) {
	for q := range l.bySeq {
		if ok, _ := l.seqStands(q); ok && q > seq && (next == 0 || q < next) {
			next = q
		}
	}
	return next
}

// firstUncertain checks the seqs up to upTo, which are known to stand. It returns the first seq whose
// authoritative copy may be only on shards that do not know whether they have it (R9), or 0 if there is
// none.
func (l *log) firstUncertain(upTo layout.Seq) (first layout.Seq, blocked []Blocker) {
	for seq := range l.bySeq { // this finds a minimum, so the order does not matter
		if plantedbug.Is(plantedbug.LastCutTrusted) && seq <= l.in.LastCut {
			continue
		}
		if seq > upTo || first != 0 && seq > first || l.in.holds(seq) {
			continue
		}
		ok, b := l.seqStands(seq)
		if c := l.newest(seq); seq <= l.in.Covers && c != nil { // the map refers only to this copy
			ok, b = c.verdict == stands, c.blocked
		}
		if !ok && len(b) > 0 {
			first, blocked = seq, b
		}
	}
	return first, blocked
}

func (l *log) seqStands(seq layout.Seq) (ok bool, blocked []Blocker) {
	for _, c := range l.bySeq[seq] {
		switch c.verdict {
		case stands:
			return true, nil
		case undecided:
			blocked = append(blocked, c.blocked...)
		}
	}
	return false, blocked
}

// whole reports whether a seal may include a standing copy. That is allowed if every participant is certain
// to have the copy and no unseen stripe can precede it, or if the writer reported it as flushed, at which
// point it was complete. A flush applies only to the newest copy of a seq. Older copies were abandoned in
// whatever state they had.
func (l *log) whole(c *copyOf) bool {
	if c.seq <= l.flushed && c == l.newest(c.seq) && !l.in.holds(c.seq) && !l.abandoned(c) {
		return true
	}
	return c.have == c.header.Participants() && c.seg.shards(func(sh *Shard) bool { return sh.State != Listed }) == 0
}

// abandoned reports whether the copy was made by a recovery that did not finish. Such a copy may be
// incomplete although its seq was flushed. A recovery that finishes seals all older segments.
func (l *log) abandoned(c *copyOf) bool {
	return c.seq > l.in.Covers && slices.ContainsFunc(l.in.Segments, func(s Segment) bool { return s.Epoch < c.seg.Epoch })
}

// newest returns the copy of a seq in the most recently created segment, ignoring copies that fell. It may be the copy
// that was flushed.
func (l *log) newest(seq layout.Seq) (last *copyOf) {
	for _, c := range l.bySeq[seq] {
		if c.verdict != falls && (last == nil || c.seg.ID > last.seg.ID) {
			last = c
		}
	}
	return last
}

// latest returns the standing copy of a seq that replay would map, or nil if none stands.
func (l *log) latest(seq layout.Seq) (last *copyOf) {
	for _, c := range l.bySeq[seq] {
		if c.verdict == stands && (last == nil || later(c.header, last.header)) {
			last = c
		}
	}
	return last
}

// sealed returns the copies that a segment's seal covers: the prefix of standing, complete copies up to the
// cut (R8). A copy that some participant may lack, and all after it, are copied instead. Otherwise losing one
// more shard could destroy the only list that names them, and with it the proof that they are not needed.
func (l *log) sealed(i int, cut layout.Seq) []*copyOf {
	copies := l.standing(i, cut)
	for n, c := range copies {
		if !l.whole(c) {
			return copies[:n]
		}
	}
	return copies
}

// standing returns a segment's prefix of standing copies up to the cut.
func (l *log) standing(i int, cut layout.Seq) []*copyOf {
	copies := l.segments[i]
	for n, c := range copies {
		if c.verdict != stands || c.seq > cut {
			return copies[:n]
		}
	}
	return copies
}

// seals returns a seal for each segment, covering the copies that hold returns for it.
func (l *log) seals(cut layout.Seq, hold func(i int, cut layout.Seq) []*copyOf) []stripe.Seal {
	out := make([]stripe.Seal, len(l.segments))
	for i := range l.segments {
		s := &l.in.Segments[i]
		out[i] = stripe.NewSeal(s.ID, s.Geometry)
		for _, c := range hold(i, cut) {
			out[i].Add(c.header)
		}
	}
	return out
}

// lost counts what was seen above the cut.
func (l *log) lost(cut layout.Seq) (lost Lost) {
	for seq, copies := range l.bySeq {
		if seq <= cut {
			continue
		}
		lost.Stripes++
		lost.Last = max(lost.Last, seq)
		blocks := uint64(0)
		for _, c := range copies {
			if c.header != nil {
				blocks = max(blocks, uint64(c.header.Blocks))
			}
		}
		lost.Blocks += blocks
	}
	return lost
}

// holds reports whether some sealed segment is certain to hold seq.
func (in *Input) holds(seq layout.Seq) bool {
	return slices.ContainsFunc(in.Sealed, func(s Sealed) bool { return s.holds(seq) })
}

// tail lists the stripes of the log that no seal holds.
func (l *log) tail(cut layout.Seq) (out []Tail) {
	held := map[layout.Seq]bool{}
	for i := range l.segments {
		for _, c := range l.sealed(i, cut) {
			held[c.seq] = true
		}
	}
	for seq := l.in.Covers + 1; seq <= cut; seq++ {
		if last := l.latest(seq); last != nil && !held[seq] && !l.in.holds(seq) {
			out = append(out, Tail{last.header, last.seg.ID, last.have})
		}
	}
	return out
}
