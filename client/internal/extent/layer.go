package extent

// layer holds the changes applied since some root. These are runs that hide the layers below, including tombstones
// (segment 0), and the resulting changes to the live counts. A run is unsettled while the blocks that it
// overwrites in the base, the checkpointed pages below all layers, have not been subtracted from those
// counts.
type layer struct {
	runs      sorted[run]
	delta     sorted[change]
	unsettled uint64 // blocks of unsettled runs
	headers   int64
	ranges    int64
	bytes     int64
}

// change is a layer's change to the live block count of one segment. An entry with n == 0 only records that the segment
// exists.
type change struct {
	segment uint64
	n       int64
	forget  bool // drop the segment's entry when nothing in it is live
}

func (c change) key() uint64 { return c.segment }

// count adds n to a segment's live blocks. Holes (segment 0) are not counted.
func (l *layer) count(segment uint64, n int64) {
	if segment != 0 {
		add(&l.delta, segment, n)
	}
}

func add(s *sorted[change], segment uint64, n int64) *change {
	p := s.seek(segment)
	if v := s.at(p); v != nil && v.segment == segment {
		v.n += n
		return v
	}
	s.splice(p, p, change{segment: segment, n: n})
	return s.find(segment)
}

// seekRun returns the position of the first run that ends after key.
func (l *layer) seekRun(key uint64) position {
	p := l.runs.seek(key)
	if q, ok := l.runs.prev(p); ok && l.runs.at(q).end() > key {
		return q
	}
	return p
}

// walk visits [from, to) in order: each run, and nil for each gap.
func (l *layer) walk(from, to uint64, visit func(r *run, lo, hi uint64)) {
	l.walkAt(l.seekRun(from), from, to, visit)
}

// walkAt is like walk, for a caller that already has p = seekRun(from).
func (l *layer) walkAt(p position, from, to uint64, visit func(r *run, lo, hi uint64)) {
	for ; from < to; p = l.runs.next(p) {
		r := l.runs.at(p)
		if r == nil || r.start >= to {
			visit(nil, from, to)
			return
		}
		if r.start > from {
			visit(nil, from, r.start)
			from = r.start
		}
		hi := min(r.end(), to)
		visit(r, from, hi)
		from = hi
	}
}

// placeholder returns a dummy first element of a list of pieces. It reserves room for the remainder of a run
// that precedes them. No run joins it.
func placeholder() run { return run{start: keyEnd} }

// replace replaces the runs in [from, to) with pieces[1:], which must fill that range. first must be seekRun(from), and
// pieces[0] must be placeholder().
func (l *layer) replace(first position, from, to uint64, pieces []run) {
	last := first
	var head, tail run
	for r := l.runs.at(last); r != nil && r.start < to; r = l.runs.at(last) {
		if r.start < from {
			head = r.clip(r.start, from)
		}
		if r.end() > to {
			tail = r.clip(to, r.end())
		}
		last = l.runs.next(last)
	}
	if head.count == 0 {
		if q, ok := l.runs.prev(first); ok && l.runs.at(q).joins(pieces[1]) {
			head, first = *l.runs.at(q), q
		}
	}
	switch {
	case head.count == 0:
		pieces = pieces[1:]
	case head.joins(pieces[1]):
		head.count += pieces[1].count
		pieces = pieces[1:]
		pieces[0] = head
	default:
		pieces[0] = head
	}
	if tail.count > 0 {
		pieces = push(pieces, tail)
	}
	l.runs.splice(first, last, pieces...)
}

// settle finds the blocks that the layer's unsettled runs hide in n, the leaf of the base that covers [lo, hi), and
// subtracts them from the live counts.
func (l *layer) settle(n *node, lo, hi uint64) {
	for l.unsettled > 0 {
		p := l.seekRun(lo)
		r := l.runs.at(p)
		for r != nil && r.start < hi && !r.unsettled {
			p = l.runs.next(p)
			r = l.runs.at(p)
		}
		if r == nil || r.start >= hi {
			return
		}
		part := r.clip(lo, hi)
		lo = part.end()
		l.subtract(n, part.start, part.end())
		l.unsettled -= uint64(part.count)
		part.unsettled = false
		if part.count == r.count {
			r.unsettled = false
			continue
		}
		l.replace(l.seekRun(part.start), part.start, part.end(), []run{placeholder(), part})
	}
}

// subtract takes the leaf's blocks in [from, to) out of the live counts.
func (l *layer) subtract(n *node, from, to uint64) {
	for i := max(n.search(from), 0); i < n.rows; i++ {
		start := n.get(i, colStart)
		if start >= to {
			return
		}
		lo, hi := max(start, from), min(start+n.get(i, colCount), to)
		if lo < hi {
			l.count(n.get(i, colSegment), -int64(hi-lo))
		}
	}
}

// runBytes and changeBytes are the sizes of a run and a change in memory.
const runBytes, changeBytes = 32, 24
