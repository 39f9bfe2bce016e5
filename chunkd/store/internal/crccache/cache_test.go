package crccache

import (
	"testing"

	"strake/proto/frame"
)

func TestAFullCacheKeepsWhatIsUsedAndTellsGenerationsApart(t *testing.T) {
	c, ref := New(1), frame.ShardRef{Generation: 1} // a single set
	var got [SpanBlocks]uint32
	for span := range uint32(3 * spanWays) {
		c.Put(ref, span, &[SpanBlocks]uint32{span + 100})
		if !c.Get(ref, 0, &got) || got[0] != 100 {
			t.Fatalf("after span %d the span in use is gone or wrong: %d", span, got[0])
		}
	}
	if c.Get(ref, 1, &got) {
		t.Error("an unused span was never evicted")
	}
	if c.Get(frame.ShardRef{Generation: 2}, 0, &got) {
		t.Error("another generation found the span")
	}
}
