package main

import "fmt"

// violation is a broken guarantee of docs/guarantees.md.
type violation struct {
	guarantee string
	detail    string
}

func violated(guarantee, format string, args ...any) *violation {
	return &violation{guarantee, fmt.Sprintf(format, args...)}
}

// check returns the guarantee that s violates, or nil. W2 and W3 are the writers that recover the volume,
// one after the other.
func (m *model) check(s *state) *violation {
	if s.recovery.phase == undecided && (s.recovery.unreachable|s.dead).size() <= m.m {
		return violated("availability", "recovery is undecided with at most m servers unavailable")
	}
	if s.w2.done && s.w3.done && s.w2.log != s.w3.log {
		return violated("P4", "W2 recovered seqs %s, but W3 seqs %s", s.w2.log.seqs(), s.w3.log.seqs())
	}
	flushed := first(int(s.flushed))
	for _, w := range []outcome{s.w2, s.w3} {
		switch {
		case !w.done:
		case flushed&^w.log != 0:
			return violated("P1", "seqs %s were flushed, but the recovered log is %s", flushed.seqs(), w.log.seqs())
		case !w.log.isPrefix():
			return violated("P2", "the recovered log %s is not a prefix", w.log.seqs())
		}
	}
	if s.w2Wrote {
		flushed |= s.w2.log
	}
	if s.w3.done && !s.w2.done { // W3's rewrite of the recovered tail, which restores its redundancy, is not modeled
		return nil
	}
	for q := range m.stripes() {
		if flushed.has(q) && !m.readable(s, q) {
			return violated("P1", "seq %d was flushed, but cannot be decoded with %d of the servers lost", q+1, s.dead.size())
		}
	}
	return nil
}

// readable reports whether some copy of stripe q can be decoded. A copy in a sealed segment counts only if
// the seal lists it.
func (m *model) readable(s *state, q int) bool {
	for g := range segments {
		if s.sealed.has(g) && !s.seals[g].has(q) {
			continue
		}
		intact := 0
		for i := range m.servers() {
			if m.participants(q).has(i) && !s.shardLost(g, i) && s.units[g][q][i].intact() {
				intact++
			}
		}
		if intact >= m.needed(q) {
			return true
		}
	}
	return s.copied.has(q)
}
