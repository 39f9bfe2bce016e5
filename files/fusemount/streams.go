package fusemount

import (
	"iter"
	"runtime"
	"time"

	"strake/internal/layout"
	"strake/internal/membudget"
	"strake/internal/readahead"
)

const (
	// aheadWidth sets the ordinary window of one stream to 8 MiB.
	aheadWidth = 4
	// maxFollowed bounds the files whose streams are remembered.
	maxFollowed = 256
	// maxRecent is how many of the chunks that the kernel has recently read from are remembered.
	maxRecent = 1024
)

// streams finds sequential readers, and says which chunks they will need. A stream may run backward:
// the C library's memcpy does for some addresses, and so do its page faults in a mapped file.
type streams struct {
	began time.Time
	cores int // the number of cores that the process may use
	// throttledUntil is when the streams stop counting as throttled. They all have the mount's class.
	throttledUntil time.Duration
	crowdedUntil   time.Duration // when the streams stop counting as crowded
	files          map[uint64]*directions
	// recent is the set of recently read chunks, and order is a ring of the same chunks. The kernel
	// probably has their data.
	recent map[chunkKey]bool
	order  [maxRecent]chunkKey
	oldest int
}

// directions holds a file's streams. The backward detector sees the file mirrored.
type directions struct{ forward, backward readahead.Detector }

func newStreams() *streams {
	return &streams{began: time.Now(), cores: runtime.GOMAXPROCS(0), files: map[uint64]*directions{}, recent: map[chunkKey]bool{}}
}

// span is a series of count chunks, from a key on, that one request prefetches.
type span struct {
	chunkKey
	count int64
	wide  bool
}

func (s span) blocks() layout.Range { return blocksAt(s.index*chunkBytes, s.count*chunkBytes) }

// read records a read, and yields the spans to prefetch.
func (s *streams) read(file File, offset int64, n int) iter.Seq[span] {
	return func(yield func(span) bool) {
		d := s.of(file.ID)
		s.remember(chunkKey{file.ID, offset / chunkBytes})
		// The kernel splits a random read of 1 MiB into up to five ascending requests, which must not count
		// as a stream. Ascending requests at the start of a file probably are a stream.
		after := 7
		if offset < 2*chunkBytes {
			after = 4
		}
		forward := s.request(offset, n)
		forward.Room = layout.BlockCount(membudget.Process().Free() / layout.BlockSize)
		for next := follow(&d.forward, after, forward, file.Size); next.Count > 0; {
			first, end := chunksBeginningIn(next.TakeChunk())
			if first < end && !yield(span{chunkKey{file.ID, first}, end - first, next.Wide}) {
				return
			}
		}
		// A backward stream usually ends where the previous copy began, in the middle of the file. It
		// gets no room for a wide window.
		chunks := chunksIn(file.Size)
		next := follow(&d.backward, 3, s.request(chunks*chunkBytes-offset-int64(n), n), chunks*chunkBytes)
		for i, end := chunksBeginningIn(next.Range); i < end; i++ {
			if key := (chunkKey{file.ID, chunks - 1 - i}); !s.recent[key] && !yield(span{chunkKey: key, count: 1}) {
				return
			}
		}
	}
}

func (s *streams) request(offset int64, n int) readahead.Request {
	now := time.Since(s.began)
	return readahead.Request{Range: blocksAt(offset, int64(n)), Now: now, Cores: s.cores,
		Throttled: now < s.throttledUntil, Crowded: now < s.crowdedUntil}
}

// notePressure records whether a server has throttled a prefetch, and whether a server has reported
// overcrowding (transport.Backlog.Crowded).
func (s *streams) notePressure(throttled, crowded bool) {
	now := time.Since(s.began)
	if throttled {
		s.throttledUntil = now + readahead.ThrottledFor
	}
	if crowded {
		s.crowdedUntil = now + readahead.CrowdedFor
	}
}

// awaits reports whether a forward stream that is still active has yet to read a span.
func (s *streams) awaits(at span) bool {
	d := s.files[at.file]
	return d != nil && d.forward.Awaits(at.blocks(), time.Since(s.began))
}

// notePending keeps a forward stream active while a span that it may be waiting for has not arrived.
func (s *streams) notePending(at span) {
	if d := s.files[at.file]; d != nil {
		d.forward.NotePending(at.blocks(), time.Since(s.began))
	}
}

func blocksAt(offset, bytes int64) layout.Range {
	return layout.Range{Start: layout.BlockNumber(offset / layout.BlockSize), Count: layout.Blocks(bytes)}
}

// follow passes a read of a file with size bytes to a detector.
func follow(d *readahead.Detector, after int, read readahead.Request, size int64) readahead.Fetch {
	return d.Read(read, readahead.Start{After: after, First: 2 * readahead.Chunk}, aheadWidth, layout.BlockNumber(layout.Blocks(size)))
}

func chunksBeginningIn(r layout.Range) (first, end int64) {
	return chunksIn(int64(r.Start) * layout.BlockSize), chunksIn(int64(r.End()) * layout.BlockSize)
}

func chunksIn(bytes int64) int64 { return (bytes + chunkBytes - 1) / chunkBytes }

func (s *streams) of(file uint64) *directions {
	if s.files[file] == nil {
		for id := range s.files {
			if len(s.files) < maxFollowed {
				break
			}
			delete(s.files, id)
		}
		s.files[file] = new(directions)
	}
	return s.files[file]
}

func (s *streams) remember(key chunkKey) {
	if !s.recent[key] {
		delete(s.recent, s.order[s.oldest])
		s.recent[key], s.order[s.oldest], s.oldest = true, key, (s.oldest+1)%maxRecent
	}
}
