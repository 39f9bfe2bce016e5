package crccache

import (
	"testing"

	"strake/internal/layout"
	"strake/proto/blocksum"
	"strake/proto/frame"
)

func TestAFullCacheKeepsWhatIsUsedAndTellsVersionsApart(t *testing.T) {
	c, first := New(1), frame.ReadRange{Length: layout.BlockSize} // a single set
	for span := range uint32(3 * spanWays) {
		c.Put(1, layout.ShardOffset(span*SpanBytes), (&[SpanBlocks]blocksum.Sum{{CRC: span + 100}})[:])
		if got, ok := c.Append(nil, 1, first); !ok || got[0].CRC != 100 {
			t.Fatalf("after span %d the span in use is gone or wrong: %d", span, got)
		}
	}
	if got, ok := c.Append(nil, 1, frame.ReadRange{Length: 2 * SpanBytes}); ok || len(got) > 0 {
		t.Errorf("got %d checksums, %v; want none: the second span is unused and should be evicted", len(got), ok)
	}
	if _, ok := c.Append(nil, 2, first); ok {
		t.Error("another version found the span")
	}
}
