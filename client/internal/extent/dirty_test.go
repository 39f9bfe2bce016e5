package extent

import (
	"testing"

	"strake/internal/layout"
)

func TestRandomWritesLeaveAShortReplayAtASmallCost(t *testing.T) {
	const blocks = 1 << 18
	w := newWorld(t, 1, blocks)
	written := ragged(w, blocks, blocks, 64)
	if w.longestReplay > quickReplay {
		t.Errorf("an open may have to replay %d ranges, want at most %d", w.longestReplay, quickReplay)
	}
	if written > blocks*layout.BlockSize/100 {
		t.Errorf("checkpoints wrote %d bytes, which is over a hundredth of the data", written)
	}
}

func TestALargeMapIsNotRewrittenForAShortReplay(t *testing.T) {
	for _, c := range []struct {
		dirty Dirty
		due   bool
	}{
		{Dirty{Headers: 1000, Ranges: 100_000, PageBytes: 4 << 20}, true},
		{Dirty{Headers: 1000, Ranges: 100_000, PageBytes: 400 << 20}, false},
		{Dirty{Headers: 30_000, Ranges: 30_000, PageBytes: 1 << 20}, true},
		{Dirty{Headers: 1000, Ranges: 1000}, false},
		{Dirty{Headers: 1000, Ranges: 3 << 20, HeaderBytes: DueBytes, PageBytes: 10 << 30}, true},
	} {
		if got := c.dirty.Due(); got != c.due {
			t.Errorf("%+v: due is %v", c.dirty, got)
		}
	}
}
