package write_test

import (
	"maps"
	"testing"
	"time"

	"strake/client/internal/writer/write"
	"strake/internal/layout"
)

// A pause seals a wide writer's segments however little they hold, and nothing merges live ones later.
// A segment here could hold 4 GiB.
func TestRepeatedBurstsTakeAtMostOneSegmentForEach32MiB(t *testing.T) {
	const bursts = 64
	for _, c := range []struct {
		burstMiB      int
		pause         time.Duration
		mibPerSegment int // at least
	}{
		{28, write.NarrowAfter, 28 * bursts},
		{64, write.NarrowAfter, 31},
		{256, write.NarrowAfter, 31},
		{508, write.NarrowAfter, 31},
		{2048, write.NarrowAfter, 120},
		{256, write.NarrowAfter / 2, 1024},
	} {
		s, segments := newWide(write.MaxWidth), map[layout.SegmentID]uint32{}
		for range bursts {
			maps.Copy(segments, s.deal(t, c.burstMiB/4, 4*mibBlocks))
			s.now += c.pause
			s.c.Tick(s.now)
			s.drive()
		}
		got := bursts * c.burstMiB / len(segments)
		t.Logf("%+v: %d MiB for each segment", c, got)
		if got < c.mibPerSegment {
			t.Errorf("%+v: %d segments are too many", c, len(segments))
		}
	}
}
