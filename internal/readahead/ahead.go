package readahead

import (
	"time"

	"strake/internal/layout"
)

const (
	// streams is the number of potential streams that a Detector tracks.
	streams = 8
	// reach is how far a read may be ahead of or behind its stream, in multiples of its own length. Goroutines that
	// read concurrently overtake each other.
	reach = 4
	// Chunk is the unit of fetching, in blocks: a mebibyte.
	Chunk = layout.BlockCount(layout.MaxUnit / layout.BlockSize)
	// Most bounds an ordinary read-ahead window (as opposed to a wide one; see doc.go), in blocks: 16 MiB.
	Most = 16 * Chunk
	// rows is how many full stripes, of k chunks each, an ordinary window has at most.
	rows = 2
	// sliceShare bounds the wide window of a stream that began in the middle, as a fraction of what the
	// stream has read.
	sliceShare = 16
	// Idle is the pause that ends a stream's wide window.
	Idle = 10 * time.Second
	// ThrottledFor is how long a stream counts as throttled after a reply that reports throttling. Replies
	// from other servers do not end that state early.
	ThrottledFor = 250 * time.Millisecond
	// CrowdedFor is how long a stream counts as crowded after a server has replied that many clients
	// compete for it. It is long because each client then gets replies only rarely.
	CrowdedFor = 2 * time.Second
)

// Start holds the initial read-ahead settings, which apply before anything is known about a stream.
type Start struct {
	After int               // sequential reads needed to detect a stream; 0 means never
	First layout.BlockCount // the first window
}

// StartOf returns a class's initial settings. Classes that an administrator created use those of the training class.
func StartOf(class layout.Class) Start {
	switch class {
	case layout.ClassInference:
		return Start{After: 8, First: Chunk / 4}
	case layout.ClassCheckpoint:
		return Start{After: 2, First: 4 * Chunk}
	case layout.ClassBackground:
		return Start{} // background work gets only spare capacity
	}
	return Start{After: 3, First: Chunk / 2}
}

// Detector finds the streams among a volume's reads. The zero value works. It
// belongs to one goroutine at a time.
type Detector struct {
	list [streams]stream
	tick uint64 // reads so far
}

// stream is a position where sequential reads may continue.
type stream struct {
	first    layout.BlockNumber // where it began
	next     layout.BlockNumber // the end of what was read
	issued   layout.BlockNumber // the end of what was returned for fetching
	window   layout.BlockCount  // the size of the ordinary window
	wide     growth
	reads    int
	born     uint64        // tick of the first read
	used     uint64        // tick of the last read
	activeAt time.Duration // time of the last read, or of the last pending fetch
}

// Request is a read that is about to start.
type Request struct {
	layout.Range
	// Now is the time on any monotonic clock.
	Now time.Duration
	// Busy is what the caller has in flight in other reads.
	Busy layout.BlockCount
	// Room is the memory that wide windows can get now.
	Room layout.BlockCount
	// Cores is the number of cores that the process may use.
	Cores int
	// Throttled says that a server has held back a read of this class within ThrottledFor, while the class had a ceiling.
	Throttled bool
	// Crowded says that a server has reported contention between clients to this class within CrowdedFor.
	Crowded bool
	// Scattered says that the previous read found its blocks in many places.
	Scattered bool
}

// Fetch is a range to prefetch, which may be empty.
type Fetch struct {
	layout.Range
	// Wide says that it belongs to a wide window, and takes its memory from Request.Room.
	Wide bool
}

// TakeChunk removes the first unit of fetching from the range, and returns it.
func (f *Fetch) TakeChunk() layout.Range {
	unit := Chunk
	if f.Wide {
		unit = WideChunk
	}
	chunk := layout.Range{Start: f.Start, Count: min(f.Count, unit-layout.BlockCount(f.Start)%unit)}
	f.Start, f.Count = chunk.End(), f.Count-chunk.Count
	return chunk
}

// Read records a read of a volume that has size blocks and k data shards, and returns what to fetch now.
func (d *Detector) Read(r Request, start Start, k int, size layout.BlockNumber) Fetch {
	if start.After == 0 || r.Count == 0 {
		return Fetch{}
	}
	s := d.extend(r)
	if s == nil || s.reads < start.After {
		return Fetch{}
	}
	row := layout.BlockCount(k) * Chunk
	ordinary, end := min(rows*row, Most), d.boundary(s, start, size)
	progress := s.progress(r, ordinary)
	s.wide.advance(progress)
	if wide := s.nextWideRange(r.Room, d.sliceEnd(s, end)); wide.Count > 0 {
		return Fetch{Range: wide, Wide: true}
	}
	if r.Count >= row || r.Busy*2 >= max(s.window, start.First) {
		return Fetch{}
	}
	if r.Crowded { // wasted read-ahead would slow other clients (I7 in doc.go)
		ordinary = min(ordinary, progress.most-progress.most%Chunk)
	}
	return Fetch{Range: s.nextRange(max(start.First, 2*r.Count), ordinary, end)}
}

// extend adds a read to its stream, and returns the stream. It returns nil for a read that begins a new
// stream, or that a later read has overtaken.
func (d *Detector) extend(r Request) *stream {
	d.tick++
	s := d.find(r.Range)
	if s == nil {
		*d.oldest(r.Now) = stream{first: r.Start, next: r.End(), issued: r.End(), reads: 1, born: d.tick, used: d.tick, activeAt: r.Now}
		return nil
	}
	if r.Now-s.activeAt >= Idle { // The caller has dropped what it had fetched.
		s.first, s.issued, s.wide = s.next, s.next, growth{}
	}
	s.used, s.activeAt = d.tick, r.Now
	if r.End() <= s.next {
		return nil
	}
	s.next = r.End()
	s.reads++
	d.join(s, layout.BlockNumber(reach*r.Count))
	return s
}

// boundary returns where a stream probably ends: at the start of the next one, or else at size (I5 in doc.go).
func (d *Detector) boundary(s *stream, start Start, size layout.BlockNumber) layout.BlockNumber {
	for i := range d.list {
		if t := &d.list[i]; t != s && t.reads >= start.After && t.first >= s.next {
			size = min(size, t.first)
		}
	}
	return size
}

// sliceEnd guesses where a stream ends, because a reader's slices of a file usually have the same length.
// It returns the nearest position at which s would be as long as an earlier stream, or limit if that is
// lower.
func (d *Detector) sliceEnd(s *stream, limit layout.BlockNumber) layout.BlockNumber {
	for i := range d.list {
		t := &d.list[i]
		if end := s.first + (t.next - t.first); t.used < s.born && end >= s.next {
			limit = min(limit, end)
		}
	}
	return limit
}

// progress describes the stream at a read.
func (s *stream) progress(r Request, ordinary layout.BlockCount) progress {
	asked, inFlight := layout.BlockCount(s.next-s.first), r.Busy+r.Count
	p := progress{now: r.Now, cores: r.Cores, completed: asked - min(asked, inFlight), inFlight: max(inFlight, ordinary), most: asked / sliceShare}
	// A program may read a header separately, and its first reads may overtake each other.
	if layout.BlockCount(s.first) <= p.inFlight {
		p.most = 2 * asked
	}
	if r.Throttled || r.Scattered { // the wide window must not grow (I6 in doc.go)
		p.most = 0
	}
	return p
}

// nextWideRange returns the part of the wide window that has not been fetched yet, up to the end of a WideChunk
// or to limit.
func (s *stream) nextWideRange(room layout.BlockCount, limit layout.BlockNumber) layout.Range {
	from := max(s.issued, s.next)
	end := min(s.next+layout.BlockNumber(s.wide.window), from+layout.BlockNumber(room))
	end = min(end-end%layout.BlockNumber(WideChunk), limit)
	if end <= from {
		return layout.Range{}
	}
	s.issued = end
	return layout.Range{Start: from, Count: layout.BlockCount(end - from)}
}

// Awaits reports whether an active stream has yet to read a range that was fetched for it.
func (d *Detector) Awaits(r layout.Range, now time.Duration) bool {
	for i := range d.list {
		if d.list[i].awaits(r, now) {
			return true
		}
	}
	return false
}

// NotePending records that a range that was fetched for a stream has not arrived yet. Its reader may be waiting
// for it, which is not a pause. Otherwise a reader would drop its window and fetch it again just when the
// servers are overloaded. The caller repeats this at intervals shorter than Idle.
func (d *Detector) NotePending(r layout.Range, now time.Duration) {
	for i := range d.list {
		if s := &d.list[i]; s.awaits(r, now) {
			s.activeAt = now
		}
	}
}

func (s *stream) awaits(r layout.Range, now time.Duration) bool {
	return now-s.activeAt < Idle && r.Start < s.issued && s.next < r.End()+layout.BlockNumber(Most)
}

// nextRange returns the next range of the ordinary window, once the reader has consumed half of it. The
// window grows each time. If it is larger than a chunk, the range ends at a chunk boundary.
func (s *stream) nextRange(first, most layout.BlockCount, size layout.BlockNumber) layout.Range {
	s.issued = max(s.issued, s.next)
	if s.window > 0 && layout.BlockCount(s.issued-s.next) > s.window/2 {
		return layout.Range{}
	}
	window := min(max(2*s.window, first), most)
	end := min(s.next+layout.BlockNumber(window), size)
	if window > Chunk && end < size {
		end -= end % layout.BlockNumber(Chunk)
	}
	if end <= s.issued {
		return layout.Range{}
	}
	r := layout.Range{Start: s.issued, Count: layout.BlockCount(end - s.issued)}
	s.issued, s.window = end, window
	return r
}

// find returns the stream that a read continues, or in which it was overtaken. If several match, it returns the
// nearest. The second read of a stream must begin where the first ended.
func (d *Detector) find(r layout.Range) (best *stream) {
	least := ^layout.BlockNumber(0)
	for i := range d.list {
		s := &d.list[i]
		slack := layout.BlockNumber(reach * r.Count)
		if s.reads < 2 {
			slack = 0
		}
		away := max(s.next, r.Start) - min(s.next, r.Start)
		if away == 1 && r.Start < s.next {
			away = 0 // an unaligned read begins in the block where the last one ended
		}
		if s.reads > 0 && away <= slack && away < least {
			best, least = s, away
		}
	}
	return best
}

// join merges into s the streams whose position is within slack of its own. Goroutines that read
// concurrently start several streams.
func (d *Detector) join(s *stream, slack layout.BlockNumber) {
	for i := range d.list {
		t := &d.list[i]
		if t == s || t.reads == 0 || max(s.next, t.next)-min(s.next, t.next) > slack {
			continue
		}
		if t.first < s.first {
			s.first, s.wide = t.first, t.wide
		}
		s.next, s.issued, s.window, s.reads = max(s.next, t.next), max(s.issued, t.issued), max(s.window, t.window), s.reads+t.reads
		*t = stream{}
	}
}

// oldest returns the least recently read stream. It avoids streams with a lot of prefetched data, so
// that a few random reads do not waste a wide window.
func (d *Detector) oldest(now time.Duration) *stream {
	spared := func(s *stream) bool { return s.issued > s.next+layout.BlockNumber(Most) && now-s.activeAt < Idle }
	oldest := &d.list[0]
	for i := range d.list {
		s := &d.list[i]
		if spared(oldest) && !spared(s) || spared(oldest) == spared(s) && s.used < oldest.used {
			oldest = s
		}
	}
	return oldest
}
