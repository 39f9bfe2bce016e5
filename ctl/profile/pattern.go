package profile

import "strake/ctl/profile/iotrace"

const (
	// streamSlots is the size of the table of interleaved streams. Streams that collide restart.
	streamSlots = 1 << 14
	// A stream counts as sequential after provenRun adjacent requests, each at most maxGap requests after the one
	// before. Looser bounds would find streams among the random requests to a small file.
	provenRun = 16
	maxGap    = 256
)

// patternTally classifies the reads, or the writes, by where they begin.
type patternTally struct {
	files               []cursor
	streams             [streamSlots]stream
	requests            int64
	compared            int64 // requests that were not the first to their file
	sequential, strided int64
}

// cursor is the latest request to a file.
type cursor struct{ offset, end, step int64 }

// stream is a run of adjacent requests, which may have other requests between them.
type stream struct {
	next   uint64 // hash of the position at which it continues
	latest int64  // number of its latest request
	run    int64
	// pending counts the requests that become sequential once the run reaches provenRun. Until then, strided of them
	// count as strided.
	pending, strided int64
}

func (t *patternTally) add(r iotrace.Record) {
	for int(r.File) >= len(t.files) {
		t.files = append(t.files, cursor{})
	}
	last, s := t.files[r.File], t.extend(r)
	now := cursor{offset: r.Offset, end: r.Offset + r.Length}
	if last.end > 0 {
		t.compared++
		now.step = r.Offset - last.offset
		t.classify(s, r.Offset == last.end, now.step == last.step && now.step != 0)
	}
	t.files[r.File] = now
}

func (t *patternTally) classify(s *stream, follows, strided bool) {
	switch {
	case follows:
		t.sequential++
	case strided && s.run > 1:
		t.strided, s.strided, s.pending = t.strided+1, s.strided+1, s.pending+1
	case strided:
		t.strided++
	case s.run > 1:
		s.pending++
	}
	if s.run >= provenRun {
		t.sequential, t.strided = t.sequential+s.pending, t.strided-s.strided
		s.pending, s.strided = 0, 0
	}
}

// extend adds a request to the stream that it continues, or to a new one.
func (t *patternTally) extend(r iotrace.Record) *stream {
	t.requests++
	begin, end := mix(r.File, r.Offset), mix(r.File, r.Offset+r.Length)
	var s stream
	if old := &t.streams[begin%streamSlots]; old.next == begin && t.requests-old.latest <= maxGap {
		s, *old = *old, stream{}
	}
	s.next, s.latest, s.run = end, t.requests, s.run+1
	t.streams[end%streamSlots] = s
	return &t.streams[end%streamSlots]
}

func (t *patternTally) shares() (sequential, strided float64) {
	return ratio(t.sequential, t.compared), ratio(t.strided, t.compared)
}
