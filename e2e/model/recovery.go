package main

// This file has the steps of the writers W2 and W3, which take the lease after the first writer, W1. Each
// fences the servers, decides from their answers where the log ends (the cut), and seals the segments.

// allUnknown is the answer of a shard that does not know the state of any stripe.
const allUnknown = ^set(0)

func (o *steps) takeLease(s state) {
	if int(s.epoch) == o.writers || s.started == 0 {
		return
	}
	s.epoch++
	s.recovery = recovery{phase: fencing}
	if s.w2.done { // everything is sealed, so W3 only replays
		s.recovery.phase = recovered
		s.w3 = outcome{true, s.replay(maxStripes)}
	}
	o.addRare(s, "W%d takes the lease", s.epoch)
}

// fence gets an answer or a timeout from one server, or decides once all have been asked.
func (o *steps) fence(s state) {
	if s.recovery.phase != fencing {
		return
	}
	asked := s.recovery.answered | s.recovery.unreachable
	for i := range o.servers() {
		if !asked.has(i) {
			o.fenceServer(s, i)
			o.missServer(s, i)
		}
	}
	if asked == first(o.servers()) {
		o.decide(&s)
		if s.recovery.phase == undecided {
			o.add(s, "W%d cannot decide", s.epoch)
		} else {
			o.add(s, "W%d decides that the log ends at seq %d", s.epoch, s.recovery.cut)
		}
	}
}

func (o *steps) fenceServer(s state, i int) {
	if s.dead.has(i) {
		return
	}
	s.recovery.answered, s.fence[i] = s.recovery.answered.with(i), s.epoch
	for g := range segments {
		o.listShard(&s, g, i)
	}
	o.add(s, "W%d fences server %d", s.epoch, i)
}

func (o *steps) missServer(s state, i int) {
	limit := o.m
	if !o.kFenced {
		limit = o.servers() - 1
	}
	if s.recovery.unreachable.size() >= limit {
		return
	}
	s.recovery.unreachable = s.recovery.unreachable.with(i)
	if s.replaced.has(i) {
		o.listShard(&s, failoverSegment, i)
	}
	o.addRare(s, "W%d cannot reach server %d", s.epoch, i)
}

// listShard records the answer of shard i of segment g to a fence.
func (m *model) listShard(s *state, g, i int) {
	have, cannotTell := &s.recovery.have[g][i], &s.recovery.cannotTell[g][i]
	for q := range m.stripes() {
		u := &s.units[g][q][i]
		if *u == unsynced && m.fenceSync {
			*u = synced
		}
		if u.intact() {
			*have = have.with(q)
		} else if *u == torn {
			*cannotTell = cannotTell.with(q)
		}
	}
	if *have|*cannotTell == 0 && !m.create {
		*cannotTell = allUnknown
	}
}

// verdict is what the answers to the fence say about one copy of a stripe. It is unseen if no shard lists
// it. Otherwise it falls (recovery drops it) if a participant certainly does not have it, and stands
// (recovery keeps it) if enough participants have it to decode it. In any other case it is unknown.
type verdict uint8

const (
	unseen verdict = iota
	stands
	falls
	unknown
)

func (m *model) verdictOf(s *state, g, q int) verdict {
	r := &s.recovery
	listed, never, have := false, false, 0
	for i := range m.servers() {
		has, cannotTell := r.have[g][i].has(q), r.cannotTell[g][i].has(q)
		listed = listed || has || cannotTell && r.cannotTell[g][i] != allUnknown
		switch {
		case !m.participants(q).has(i) || r.unreachable.has(i) && !s.substituted(g, i):
		case has:
			have++
		case !cannotTell:
			never = true
		}
	}
	switch {
	case !listed:
		return unseen
	case never:
		return falls
	case have >= m.needed(q):
		return stands
	}
	return unknown
}

// tally evaluates all copies. It returns the stripes that have a copy with each verdict, and
// the copies that count in each unsealed segment.
func (m *model) tally(s *state) (with [unknown + 1]set, counted [segments]set) {
	for g := range segments {
		if s.sealed.has(g) {
			with[stands] |= s.seals[g]
			continue
		}
		inPrefix := true
		for q := range m.stripes() {
			switch v := m.verdictOf(s, g, q); {
			case v == falls || v == unknown:
				with[v], inPrefix = with[v].with(q), false
			case v == stands && (inPrefix || !m.joint):
				with[v], counted[g] = with[v].with(q), counted[g].with(q)
			}
		}
	}
	return with, counted
}

// decide chooses the cut and the seals.
func (m *model) decide(s *state) {
	with, counted := m.tally(s)
	cut := 0
	for ; cut < m.stripes(); cut++ {
		if m.joint && with[stands].has(cut) {
			continue
		}
		if with[unknown].has(cut) && !with[falls].has(cut) {
			s.recovery.phase = undecided
			return
		}
		if with[falls].has(cut) || m.gapCut && !with[stands].has(cut) {
			break
		}
	}
	s.recovery.phase, s.recovery.cut = committing, uint8(cut)
	for g := range segments {
		s.recovery.seals[g] = counted[g] & first(cut)
	}
}

// commit records the decision in Raft: in one entry, or in one entry per segment.
func (o *steps) commit(s state) {
	if s.recovery.phase != committing {
		return
	}
	unsealed := first(segments) &^ s.sealed
	if o.oneEntry || unsealed == 0 {
		o.add(o.seal(s, unsealed), "W%d commits the seals and the cut", s.epoch)
		return
	}
	for g := range segments {
		if unsealed.has(g) {
			o.add(o.seal(s, set(0).with(g)), "W%d seals segment %d with seqs %s", s.epoch, g, s.recovery.seals[g].seqs())
		}
	}
}

// seal seals the given segments as decided. The recovery ends with the last of them.
func (m *model) seal(s state, which set) state {
	for g := range segments {
		if which.has(g) {
			s.seals[g] = s.recovery.seals[g]
		}
	}
	s.sealed |= which
	if s.sealed != first(segments) {
		return s
	}
	s.recovery.phase = recovered
	result := outcome{true, s.replay(int(s.recovery.cut))}
	if m.cutRecord {
		s.cut = s.recovery.cut + 1
	}
	if int(s.epoch) == m.writers {
		s.w3 = result
		return s
	}
	s.w2 = result
	if m.tailCopy {
		s.copied = result.log
	}
	return s
}

// writeAfterRecovery flushes a write of W2, which makes all of its log count as flushed.
func (o *steps) writeAfterRecovery(s state) {
	if s.w2.done && !s.w2Wrote && !s.w3.done {
		s.w2Wrote = true
		o.add(s, "W2 writes and flushes a stripe of its own")
	}
}
