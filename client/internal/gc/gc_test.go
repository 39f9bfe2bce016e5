package gc

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"strake/client/internal/buffer"
	"strake/client/internal/extent"
	"strake/client/internal/gc/clean"
	"strake/client/internal/reader"
	"strake/client/internal/writer/write"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/space/backpressure"
	"strake/internal/space/collect"
	"strake/internal/task"
	"strake/proto/pb"
	"strake/proto/stripe"
)

const segmentBlocks = 1 << 12

var geometry = layout.Geometry{K: 4, M: 2}

// model is a volume of zeros whose sealed segments each once held segmentBlocks blocks. The
// simulation and e2e/inprocess run the Collector on the real map and writer.
type model struct {
	info    *pb.Volume
	live    map[layout.SegmentID]layout.BlockCount
	corrupt layout.SegmentID // reads as other bytes than were written
	owner   uint64           // of the segments
	noSpace int              // relocations that fail before one succeeds
	writes  uint64
	readers bool
	flat    bool
	starved bool
	wide    bool        // it takes groups of small relocations
	outage  error       // of the metadata service
	refused []time.Time // when calls met it
}

func newModel(live ...layout.BlockCount) *model {
	m := &model{info: &pb.Volume{}, live: map[layout.SegmentID]layout.BlockCount{}, owner: 1}
	for i, n := range live {
		m.live[layout.SegmentID(i+1)] = n
	}
	return m
}

func (m *model) start(interval time.Duration) *Collector {
	return Start(Config{Class: func() layout.Class { return layout.ClassDefault },
		Policy: Policy{Interval: interval}, RT: task.Real, Log: slog.New(slog.DiscardHandler), Volume: 1, Geometry: geometry,
		Catalog: m, Space: m, Map: m, Reader: m, Writer: m, Buffers: &buffer.Pool{},
		OthersReading: func(time.Time) bool { return m.readers }, RoundDone: func(Round) {}})
}

func (m *model) Volume(context.Context, layout.VolumeID) (*pb.Volume, error) {
	if m.outage != nil {
		m.refused = append(m.refused, time.Now())
	}
	return m.info, m.outage
}

func (*model) Size() int64                                                   { return 0 }
func (*model) Lookup(context.Context, layout.Range) ([]extent.Extent, error) { return nil, nil }
func (*model) Seal(context.Context, []layout.SegmentID) error                { return nil }
func (*model) Applied() layout.Seq                                           { return 9 }
func (*model) Settle(context.Context) error                                  { return nil }
func (*model) MapSegments(context.Context) ([]extent.SegmentLive, error)     { return nil, nil }
func (*model) Forget(...layout.SegmentID)                                    {}
func (*model) Context() context.Context                                      { return context.Background() }
func (m *model) Writes() uint64                                              { return m.writes }
func (*model) Unsealed() (_, _ []write.Unsealed)                             { return nil, nil }
func (*model) Consumed() write.Consumed                                      { return write.Consumed{} }
func (*model) UseLateServers() bool                                          { return false }
func (*model) SetWriteLimit(int64)                                           {}
func (*model) CollectRequests() <-chan struct{}                              { return nil }
func (*model) WaitForSpace(bool)                                             {}
func (m *model) Starved() bool                                               { return m.starved }
func (*model) StopWaiting(layout.Seq)                                        {}
func (*model) SetGeometry(layout.Geometry)                                   {}
func (*model) CloseCold()                                                    {}
func (m *model) MovePages(_ []layout.SegmentID, flat bool)                   { m.flat = flat }

func (m *model) RelocationRoom(context.Context) (layout.Geometry, layout.BlockCount, error) {
	if m.wide {
		return geometry, 3, nil
	}
	return geometry, layout.MaxStripeBlocks, nil
}

func (m *model) RelocationDepth(layout.BlockCount) int {
	if m.wide {
		return 8
	}
	return 1
}

func (*model) ReserveRelocation(context.Context, layout.ShardOffset) (layout.Geometry, layout.ShardOffset, error) {
	return geometry, layout.MaxShardLength, nil
}

// ReportSpace asks for a collection only while writes wait.
func (*model) ReportSpace(_ context.Context, r *pb.ReportSpaceRequest) (*pb.ReportSpaceReply, error) {
	return &pb.ReportSpaceReply{Collect: r.Waiting}, nil
}

func (m *model) Locate(_ context.Context, ids []layout.SegmentID) (list []*pb.Segment, _ error) {
	seal := &pb.Seal{FirstSeq: 1, LastSeq: 1, Shards: []*pb.ShardSeal{{Length: uint64(collect.Needs(segmentBlocks, geometry))}}}
	for _, id := range ids {
		list = append(list, &pb.Segment{Id: uint64(id), Volume: m.owner, Seal: seal})
	}
	return list, nil
}

func (m *model) DataSegments(context.Context) (list []extent.SegmentLive, _ error) {
	for _, id := range slices.Sorted(maps.Keys(m.live)) {
		list = append(list, extent.SegmentLive{Segment: id, Blocks: uint64(m.live[id])})
	}
	return list, nil
}

func (m *model) LiveIn(_ context.Context, id layout.SegmentID) ([]clean.Live, error) {
	e := extent.Extent{Range: layout.Range{Start: layout.BlockNumber(id) * segmentBlocks, Count: m.live[id]}, Place: extent.Place{Segment: id}}
	return []clean.Live{{Extent: e, Sums: slices.Repeat([]uint32{stripe.BlockCRC(make([]byte, layout.BlockSize))}, int(e.Count))}}, nil
}

func (m *model) Fetch(_ context.Context, _ layout.Class, into buffer.Vec, pieces []reader.Piece) error {
	clear(into[0])
	for _, p := range pieces {
		if p.Place.Segment == m.corrupt {
			into[0][p.At] = 1
		}
	}
	return nil
}

func (m *model) Relocate(_ context.Context, list []clean.Live, data *buffer.Buffer) (moved layout.BlockCount, _ func(context.Context) error, _ error) {
	data.Release()
	if m.noSpace--; m.noSpace >= 0 {
		return 0, nil, errs.New(errs.NoSpace, "", "the cell is full")
	}
	for _, e := range list {
		m.live[e.Place.Segment] -= e.Count
		moved += e.Count
	}
	return moved, func(context.Context) error { return nil }, nil
}

func (m *model) Checkpoint(context.Context) error {
	maps.DeleteFunc(m.live, func(_ layout.SegmentID, n layout.BlockCount) bool { return n == 0 })
	return nil
}

func (m *model) wantLeft(t *testing.T, c *Collector, want ...layout.SegmentID) Report {
	t.Helper()
	r, err := c.Collect(t.Context())
	if left := slices.Sorted(maps.Keys(m.live)); err != nil || !slices.Equal(left, want) {
		t.Errorf("segments %v are left, want %v: %+v, %v", left, want, r, err)
	}
	return r
}

func TestACorruptVictimIsSkippedAndTriedAgainLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(segmentBlocks, 8, 8, 0)
		m.corrupt = 2
		c := m.start(0)
		if r := m.wantLeft(t, c, 1, 2); r.Unreadable != 1 || r.Segments != 2 || r.Moved != 8*layout.BlockSize {
			t.Errorf("report %+v", r)
		}
		m.corrupt = 0
		m.wantLeft(t, c, 1, 2)
		time.Sleep(collect.FirstSkip)
		m.wantLeft(t, c, 1)
	})
}

func TestACorruptVictimInAGroupLeavesEveryOtherBlockMovedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(8, 8, 8, 8, 8)
		m.wide, m.corrupt = true, 2
		if r := m.wantLeft(t, m.start(0), 2); r.Unreadable != 1 || r.Moved != 4*8*layout.BlockSize {
			t.Errorf("report %+v", r)
		}
	})
}

func TestACollectionWaitsForSpaceButNotForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(8)
		m.noSpace = 1000
		c := m.start(0)
		if r, err := c.Collect(t.Context()); errs.KindOf(err) != errs.NoSpace || r.Garbage == 0 {
			t.Errorf("got %+v, %v; want garbage and no space", r, err)
		}
		m.noSpace = int(9 * time.Second / collect.RetryDelay)
		m.wantLeft(t, c)
	})
}

func TestACollectionWithoutSpaceGivesUpSoonWhileWritesWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(8)
		m.noSpace, m.starved = 1000, true
		began := time.Now()
		if _, err := m.start(0).Collect(t.Context()); errs.KindOf(err) != errs.NoSpace || time.Since(began) > 4*time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestAnEvacuationWithoutSpaceIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(segmentBlocks)
		m.info, m.noSpace = &pb.Volume{LostSegments: []uint64{1}, Evacuate: []uint64{1}}, 1
		m.wantLeft(t, m.start(0))
	})
}

func TestTheDelayAfterFailuresDoubles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel()
		m.outage = errs.New(errs.Internal, "", "as scripted")
		c := m.start(5 * time.Second)
		time.Sleep(4 * time.Minute)
		c.Stop(t.Context())
		var got []float64
		for i := 1; i < len(m.refused); i++ {
			got = append(got, m.refused[i].Sub(m.refused[i-1]).Seconds())
		}
		if want := []float64{10, 20, 40, 60, 60}; !slices.Equal(got, want) {
			t.Errorf("delays of %v s, want %v", got, want)
		}
	})
}

func TestACloneIsFlatOnlyWhenAllInheritedBlocksHaveMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(8, 8)
		m.info, m.owner, m.corrupt = &pb.Volume{Flattening: true, Origin: 7}, 7, 1
		if r := m.wantLeft(t, m.start(0), 1); m.flat || r.Inherits != 8*layout.BlockSize {
			t.Errorf("flat %v with report %+v", m.flat, r)
		}
	})
}

func TestAnIdleVolumeIsCleanedInTheBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(8)
		c := m.start(time.Second)
		time.Sleep((idleIntervals + 1) * time.Second)
		if c.Stop(t.Context()); len(m.live) > 0 {
			t.Errorf("segments %v are left", m.live)
		}
	})
}

func TestTheRateYieldsToReadersAndWritersUnlessSpaceIsShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const readRate, busyRate, idleRate = 22 << 20, 32 << 20, 256 << 20
		m := newModel()
		c := m.start(0)
		for i, step := range []struct {
			after   time.Duration
			writes  uint64
			readers bool
			want    int64
		}{{0, 0, false, idleRate}, {0, 5, false, busyRate}, {900 * time.Millisecond, 5, false, busyRate},
			{100 * time.Millisecond, 5, false, idleRate}, {0, 6, true, readRate}, {0, 6, false, busyRate}} {
			time.Sleep(step.after)
			m.writes, m.readers = step.writes, step.readers
			if got, urgent := c.rate(&round{}), c.rate(&round{Round: collect.Round{Level: backpressure.Filling}}); got != step.want || urgent != idleRate {
				t.Errorf("step %d: %d bytes a second, want %d; %d in a cell that fills up", i, got, step.want, urgent)
			}
		}
	})
}
