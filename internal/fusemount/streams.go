package fusemount

import (
	"iter"

	"strake/internal/layout"
	"strake/internal/readahead"
)

const (
	// aheadWidth sets the window of one stream to 8 MiB.
	aheadWidth = 4
	// maxFollowed bounds the files whose streams are remembered.
	maxFollowed = 256
	// maxRecent is for how many chunks it is remembered that the kernel has read from them.
	maxRecent = 1024
)

// streams finds sequential readers, and says which chunks they will need. A stream may run backward:
// the C library's memcpy does for some addresses, and so do its page faults in a mapped file.
type streams struct {
	files map[uint64]*directions
	// recent holds the chunks in order, which is a ring. The kernel probably has their data.
	recent map[chunkKey]bool
	order  [maxRecent]chunkKey
	oldest int
}

// directions holds a file's streams. The backward detector sees the file mirrored.
type directions struct{ forward, backward readahead.Detector }

func newStreams() *streams {
	return &streams{files: map[uint64]*directions{}, recent: map[chunkKey]bool{}}
}

// read records a read, and yields the chunks to prefetch.
func (s *streams) read(file File, offset int64, n int) iter.Seq[chunkKey] {
	return func(yield func(chunkKey) bool) {
		d := s.of(file.ID)
		s.remember(chunkKey{file.ID, offset / chunkBytes})
		// The kernel splits a random read of 1 MiB into up to five ascending requests, which are no
		// stream. Those at the start of a file are likely to be one.
		after := 7
		if offset < 2*chunkBytes {
			after = 4
		}
		for i, end := follow(&d.forward, after, offset, n, file.Size); i < end; i++ {
			if !yield(chunkKey{file.ID, i}) {
				return
			}
		}
		// A backward stream usually ends where the previous copy began, in the middle of the file.
		chunks := chunksIn(file.Size)
		for i, end := follow(&d.backward, 3, chunks*chunkBytes-offset-int64(n), n, chunks*chunkBytes); i < end; i++ {
			if key := (chunkKey{file.ID, chunks - 1 - i}); !s.recent[key] && !yield(key) {
				return
			}
		}
	}
}

// follow passes a read to a detector, and returns the range of the chunks that begin in its answer.
func follow(d *readahead.Detector, after int, offset int64, n int, size int64) (first, end int64) {
	read := layout.Range{Start: layout.BlockNumber(offset / layout.BlockSize), Count: layout.Blocks(int64(n))}
	next := d.Read(read, readahead.Start{After: after, First: 2 * readahead.Chunk}, aheadWidth, layout.BlockNumber(layout.Blocks(size)), 0)
	from := int64(next.Start) * layout.BlockSize
	return chunksIn(from), chunksIn(min(from+next.Count.Bytes(), size))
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
