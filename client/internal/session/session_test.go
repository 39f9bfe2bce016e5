package session

import (
	"context"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
)

// service is the part of the metadata service that keeps sessions and pins.
type service struct {
	pb.MetaClient
	events chan *pb.SessionEvent // a nil event expires the session

	mu       sync.Mutex
	sessions uint64
	pins     map[uint64]uint64 // session by snapshot
	lookups  [][]uint64
	reports  []*pb.ReportShardsRequest
}

func (m *service) Do(ctx context.Context, call func(context.Context, pb.MetaClient) error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return call(ctx, m)
}

// DoWithin takes no lock: only KeepSession comes this way, and it blocks.
func (m *service) DoWithin(ctx context.Context, _ time.Duration, call func(context.Context, pb.MetaClient) error) error {
	return call(ctx, m)
}

func (m *service) OpenSession(context.Context, *pb.OpenSessionRequest, ...grpc.CallOption) (*pb.OpenSessionReply, error) {
	m.sessions++
	clear(m.pins)
	return &pb.OpenSessionReply{Session: m.sessions, Cell: 9, TtlMs: 9000}, nil
}

func (m *service) KeepSession(ctx context.Context, _ *pb.KeepSessionRequest, _ ...grpc.CallOption) (*pb.KeepSessionReply, error) {
	select {
	case e := <-m.events:
		if e == nil {
			return nil, errs.New(errs.NotFound, "", "no such session")
		}
		return &pb.KeepSessionReply{Events: []*pb.SessionEvent{e}}, nil
	case <-ctx.Done():
		return &pb.KeepSessionReply{}, nil
	}
}

func (m *service) OpenSnapshot(_ context.Context, r *pb.OpenSnapshotRequest, _ ...grpc.CallOption) (*pb.OpenSnapshotReply, error) {
	m.pins[r.Id] = r.Session
	return &pb.OpenSnapshotReply{Snapshot: &pb.Snapshot{Id: r.Id}, Open: &pb.OpenVolumeReply{}}, nil
}

func (m *service) CloseSnapshot(_ context.Context, r *pb.CloseSnapshotRequest, _ ...grpc.CallOption) (*pb.CloseSnapshotReply, error) {
	delete(m.pins, r.Snapshot)
	return nil, nil
}

// GetSegments knows the segments with odd IDs.
func (m *service) GetSegments(_ context.Context, r *pb.GetSegmentsRequest, _ ...grpc.CallOption) (*pb.GetSegmentsReply, error) {
	m.lookups = append(m.lookups, r.Ids)
	reply := &pb.GetSegmentsReply{}
	for _, id := range r.Ids {
		if id%2 == 1 {
			reply.Segments = append(reply.Segments, &pb.Segment{Id: id})
		}
	}
	return reply, nil
}

func (m *service) ReportShards(_ context.Context, r *pb.ReportShardsRequest, _ ...grpc.CallOption) (*pb.ReportShardsReply, error) {
	m.reports = append(m.reports, r)
	return nil, nil
}

// testWriter records the events that it gets.
type testWriter struct {
	Writer
	lease    Lease
	lost     error
	barriers []uint64
}

func (w *testWriter) Lease() Lease              { return w.lease }
func (w *testWriter) Name() string              { return "v" }
func (w *testWriter) Lose(err error)            { w.lost = err }
func (w *testWriter) Barrier(id uint64, _ bool) { w.barriers = append(w.barriers, id) }

func (w *testWriter) Blocked(string) (Waiting, layout.ServerID, bool) { return Waiting{}, 0, false }

func withSession(t *testing.T, writers []Writer, test func(*testing.T, *Session, *service)) {
	synctest.Test(t, func(t *testing.T) {
		m := &service{events: make(chan *pb.SessionEvent), pins: map[uint64]uint64{}}
		s := New(task.Real, m, Config{Writers: func() []Writer { return writers }})
		if err := s.Open(t.Context()); err != nil {
			t.Fatal(err)
		}
		s.Start()
		defer s.Abandon()
		test(t, s, m)
	})
}

func TestABarrierReachesOnlyItsVolume(t *testing.T) {
	a, b := &testWriter{lease: Lease{Volume: 1}}, &testWriter{lease: Lease{Volume: 2}}
	withSession(t, []Writer{a, b}, func(t *testing.T, _ *Session, m *service) {
		m.events <- &pb.SessionEvent{Kind: pb.SessionEvent_BARRIER, Volume: 2, Barrier: 7}
		synctest.Wait()
		if len(a.barriers) != 0 || !slices.Equal(b.barriers, []uint64{7}) {
			t.Errorf("volume 1 got %v, volume 2 got %v", a.barriers, b.barriers)
		}
	})
}

func TestAnExpiredSessionStopsItsWritersAndKeepsItsPins(t *testing.T) {
	old, next := &testWriter{lease: Lease{SessionID: 1}}, &testWriter{lease: Lease{SessionID: 2}}
	withSession(t, []Writer{old, next}, func(t *testing.T, s *Session, m *service) {
		for _, id := range []uint64{5, 5, 6} {
			if _, err := s.Pin(t.Context(), &pb.OpenSnapshotRequest{Id: id}); err != nil {
				t.Fatal(err)
			}
		}
		s.Unpin(t.Context(), 5) // one handle remains
		s.Unpin(t.Context(), 6)
		m.events <- nil
		synctest.Wait()
		if errs.KindOf(old.lost) != errs.LeaseLost || next.lost != nil {
			t.Errorf("the old session's writer got %v, the new one's %v", old.lost, next.lost)
		}
		if s.ID() != 2 || !maps.Equal(m.pins, map[uint64]uint64{5: 2}) {
			t.Errorf("session %d, pins %v; want session 2 to pin snapshot 5", s.ID(), m.pins)
		}
	})
}

func TestPreloadLooksUpMissingSegmentsTogether(t *testing.T) {
	withSession(t, nil, func(t *testing.T, s *Session, m *service) {
		s.Places.Learn([]*pb.Segment{{Id: 1}}, nil)
		s.Places.Preload(t.Context(), []layout.SegmentID{5, 1, 3, 4, 5})
		if _, err := s.Places.Segment(t.Context(), 5); err != nil || len(m.lookups) != 1 || !slices.Equal(m.lookups[0], []uint64{3, 4, 5}) {
			t.Errorf("%v after the lookups %v", err, m.lookups)
		}
		if _, err := s.Places.Segment(t.Context(), 4); errs.KindOf(err) != errs.NotFound || !Unlocated(err) {
			t.Errorf("a freed segment: %v", err)
		}
	})
}

func TestReportsAreBatchedAndSentEvenAtTheEnd(t *testing.T) {
	withSession(t, nil, func(t *testing.T, s *Session, m *service) {
		segment := &Segment{ID: 1, Shards: make([]Place, 2)}
		for _, shard := range []layout.ShardIndex{0, 1, 0} {
			s.ReportShard(segment, shard, errs.Corrupt, 0)
		}
		s.ReportDevice(&pb.DeviceReport{Device: 3})
		s.ReportDevice(&pb.DeviceReport{Device: 3, Sound: true})
		s.Abandon()
		if len(m.reports) != 1 || len(m.reports[0].Reports) != 2 || len(m.reports[0].Devices) != 1 || !m.reports[0].Devices[0].Sound {
			t.Errorf("sent %v", m.reports)
		}
	})
}
