package reader

import (
	"context"
	"testing"
	"time"

	"strake/client/internal/buffer"
	"strake/client/internal/extent"
	"strake/internal/layout"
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
