package reader

import (
	"context"
	"testing"
	"time"

	"strake/client/internal/buffer"
	"strake/client/internal/extent"
	"strake/internal/layout"
	"strake/internal/readahead"
	"strake/internal/task"
)

// TestAReadInAHurryDoesNotWaitForWhatIsFetchedInAnotherClass looks at who takes a chunk
// that is still being fetched, and one that is there.
func TestAReadInAHurryDoesNotWaitForWhatIsFetchedInAnotherClass(t *testing.T) {
	soon, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	late, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	v := &Reader{Class: func() layout.Class { return layout.ClassTraining }, Shared: &Shared{rt: task.Real}}
	for _, c := range []struct {
		name    string
		ctx     context.Context
		class   layout.Class
		fetched bool
		takes   bool
	}{
		{"of the stream", t.Context(), layout.ClassTraining, false, true},
		{"with time", late, layout.ClassTraining, false, true},
		{"in another class", t.Context(), layout.ClassInference, false, false},
		{"with little time", soon, layout.ClassTraining, false, false},
		{"in another class, of what is there", t.Context(), layout.ClassInference, true, true},
		{"with little time, of what is there", soon, layout.ClassTraining, true, true},
	} {
		chunk := &aheadChunk{r: layout.Range{Count: 8}, left: 8, buf: (&buffer.Pool{}).Get(8 * layout.BlockSize), done: make(chan struct{})}
		if c.fetched {
			close(chunk.done)
		}
		r := &request{class: c.class, pieces: []Piece{{Extent: extent.Extent{Range: layout.Range{Start: 2, Count: 4}}}}}
		a := &readAhead{chunks: []*aheadChunk{chunk}}
		a.claim(r, v.isUrgent(c.ctx, r))
		if takes := len(r.kept) == 1; takes != c.takes || len(r.kept)+len(r.rest) != 1 {
			t.Errorf("a read %s: %d parts of the chunk, %d of the shards", c.name, len(r.kept), len(r.rest))
		}
	}
}

func TestAWindowIsKeptUntilItHasArrivedAndItsReaderHasPaused(t *testing.T) {
	a := &readAhead{}
	var window readahead.Fetch
	for at := layout.BlockNumber(0); window.Count == 0; at += layout.BlockNumber(readahead.Chunk) {
		read := readahead.Request{Range: layout.Range{Start: at, Count: readahead.Chunk}}
		window = a.detector.Read(read, readahead.StartOf(layout.ClassCheckpoint), 4, 1<<20)
	}
	for window.Count > 0 {
		r := window.TakeChunk()
		a.chunks = append(a.chunks, &aheadChunk{r: r, buf: (&buffer.Pool{}).Get(int(r.Count.Bytes())), done: make(chan struct{})})
	}
	late, all := a.chunks[0], len(a.chunks)
	for _, c := range a.chunks[1:] {
		close(c.done)
	}
	var now time.Duration
	wait := func(d time.Duration) {
		for end := now + d; now < end; now += aheadIdle {
			a.dropUnwanted(now)
		}
	}

	wait(3 * readahead.Idle)
	if len(a.chunks) != all {
		t.Errorf("while the first chunk is on its way, %d of %d chunks are left", len(a.chunks), all)
	}
	close(late.done)
	wait(2 * readahead.Idle)
	if len(a.chunks) != 0 {
		t.Errorf("after a pause, %d chunks are left", len(a.chunks))
	}
}
