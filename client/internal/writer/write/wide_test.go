package write_test

import (
	"slices"
	"testing"

	"strake/client/internal/writer/write"
	"strake/internal/layout"
	"strake/proto/stripe"
)

const mibBlocks = 256

func newWide(width int) *steady {
	return &steady{c: write.New(write.Config{Epoch: 1, Geometry: layout.Geometry{K: 4, M: 2}}), width: width}
}

// deal makes some writes of one size, and returns the blocks that each segment has got.
func (s *steady) deal(t *testing.T, writes int, blocks uint32) map[layout.SegmentID]uint32 {
	t.Helper()
	s.ranges, s.dealt = []stripe.Range{{Count: blocks, Kind: stripe.Write}}, map[layout.SegmentID]uint32{}
	for range writes {
		s.round()
	}
	if err := s.c.Check(); err != nil {
		t.Fatal(err)
	}
	return s.dealt
}

// inUse returns the unsealed segments that have data.
func (s *steady) inUse() (ids []layout.SegmentID) {
	for _, u := range s.c.Unsealed() {
		if u.Written > 0 {
			ids = append(ids, u.ID)
		}
	}
	return ids
}

func TestAWriterWidensByItsLargeWritesAsFarAsItIsAllowed(t *testing.T) {
	for _, c := range []struct {
		allowed, writes int
		blocks          uint32
		want            int
	}{
		{allowed: 16, writes: 31, blocks: mibBlocks, want: 1},
		{allowed: 16, writes: 110, blocks: mibBlocks, want: 4},
		{allowed: 16, writes: 200, blocks: 4 * mibBlocks, want: 16},
		{allowed: 5, writes: 200, blocks: 4 * mibBlocks, want: 5},
		{allowed: 0, writes: 200, blocks: 4 * mibBlocks, want: 1},
		{allowed: 16, writes: 800, blocks: mibBlocks - 1, want: 1},
	} {
		if got := newWide(c.allowed).deal(t, c.writes, c.blocks); len(got) != c.want {
			t.Errorf("%+v: the writes went to %d segments", c, len(got))
		}
	}
}

func TestLargeWritesAreDealtInWholeRowsAndSmallOnesStayTogether(t *testing.T) {
	s := newWide(16)
	s.deal(t, 200, 4*mibBlocks)
	for id, blocks := range s.deal(t, 32, mibBlocks) {
		if blocks != 4*mibBlocks {
			t.Errorf("segment %d got %d blocks in its turn, want 4 MiB", id, blocks)
		}
	}
	if got := s.deal(t, 100, 64); len(got) != 1 {
		t.Errorf("small writes went to %d segments", len(got))
	}
}

func TestAWideWriterReturnsToOneSegment(t *testing.T) {
	for name, cause := range map[string]func(*steady){
		"after a pause": func(s *steady) {
			s.now, _ = s.c.NextTick()
			s.c.Tick(s.now)
			s.drive()
		},
		"when a grant allows no more": func(s *steady) {
			s.width = 1
			var spares []layout.SegmentID
			for _, u := range s.c.Unsealed() {
				if u.Written == 0 {
					spares = append(spares, u.ID)
				}
			}
			s.c.Vacate(s.now, spares)
			s.drive()
		},
	} {
		s := newWide(16)
		s.deal(t, 200, 4*mibBlocks)
		cause(s)
		if kept, next := s.inUse(), s.deal(t, 4, 4*mibBlocks); len(kept) != 1 || len(next) != 1 {
			t.Errorf("%s: %d segments stay open, and the next writes use %d", name, len(kept), len(next))
		}
	}
}

func TestAWideWriterPassesOverASuspectServer(t *testing.T) {
	const segment, lastServer = 10, 60
	s := newWide(16)
	s.apart = true
	s.deal(t, 200, 4*mibBlocks)
	if s.deal(t, 16, 4*mibBlocks)[segment] == 0 {
		t.Fatal("the segment is not in use")
	}
	s.c.SetSuspects([]layout.ServerID{lastServer})
	blocks := s.deal(t, 32, 4*mibBlocks)[segment]
	s.c.Tick(s.now)
	blocks += s.deal(t, 32, 4*mibBlocks)[segment]
	if open := s.inUse(); blocks != 0 || slices.Contains(open, segment) || len(open) != 16 {
		t.Errorf("its segment got %d blocks, and these are open: %v", blocks, open)
	}
}

func TestAWideWriterMayOpenAReplacementForEachLostSegment(t *testing.T) {
	s := newWide(16)
	s.apart = true
	s.deal(t, 200, 4*mibBlocks)
	var lost []layout.ServerID
	for _, id := range s.inUse()[:3] {
		lost = append(lost, layout.ServerID(6*id)) // the last server of that segment
	}
	before := s.seg
	s.c.SetSuspects(lost)
	s.c.Tick(s.now)
	for _, a := range s.c.Take(nil) {
		s.do(a)
	}
	if got, want := int(s.seg-before), len(lost)+write.MinSpare; got != want {
		t.Errorf("the first request after the failure was for %d segments, want %d", got, want)
	}
}
