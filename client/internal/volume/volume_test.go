package volume

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"strake/client/internal/buffer"
	"strake/client/internal/peers"
	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
)

// emptyVolume is a metadata service with one volume that has no stripes. Like the real one,
// it grants a session a lease that the session already holds.
type emptyVolume struct {
	pb.MetaClient
	lastSeq uint64 // that it claims for the log

	mu       sync.Mutex
	epoch    uint64
	released []uint64 // epochs
}

func (m *emptyVolume) Do(ctx context.Context, call func(context.Context, pb.MetaClient) error) error {
	return call(ctx, m)
}

func (m *emptyVolume) DoWithin(ctx context.Context, _ time.Duration, _ func(context.Context, pb.MetaClient) error) error {
	<-ctx.Done() // the session's renewal, which waits for events
	return ctx.Err()
}

func (*emptyVolume) OpenSession(context.Context, *pb.OpenSessionRequest, ...grpc.CallOption) (*pb.OpenSessionReply, error) {
	return &pb.OpenSessionReply{Session: 1, Cell: 1, TtlMs: 10000}, nil
}

func (*emptyVolume) CloseSession(context.Context, *pb.CloseSessionRequest, ...grpc.CallOption) (*pb.CloseSessionReply, error) {
	return nil, nil
}

func (m *emptyVolume) AcquireLease(context.Context, *pb.AcquireLeaseRequest, ...grpc.CallOption) (*pb.AcquireLeaseReply, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.epoch++
	v := &pb.Volume{Id: 1, Name: name.Volume, SizeBytes: 1 << 20, Geometry: &pb.Geometry{K: 2, M: 1}}
	return &pb.AcquireLeaseReply{Epoch: m.epoch, Clean: true, LastSeq: m.lastSeq, Open: &pb.OpenVolumeReply{Volume: v}}, nil
}

func (m *emptyVolume) ReleaseLease(_ context.Context, r *pb.ReleaseLeaseRequest, _ ...grpc.CallOption) (*pb.ReleaseLeaseReply, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !r.Abandon {
		m.released = append(m.released, r.Epoch)
	}
	return nil, nil
}

var name = layout.VolumeName{Volume: "v"}

func (m *emptyVolume) connect(t *testing.T) *Set {
	s := session.New(task.Real, m, session.Config{})
	if err := s.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	set := NewSet(peers.New(s, nil, nil), Config{Buffers: &buffer.Pool{}, MemoryCap: 64 << 20, MapCap: 1 << 20, MapHeaders: 100, CloseHeaders: 100, Processors: 1})
	t.Cleanup(set.Abandon)
	return set
}

func TestASetHasOneWriterForEachVolumeAndClosesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &emptyVolume{}
		s := m.connect(t)
		first, err := s.OpenWriter(t.Context(), name, WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.OpenWriter(t.Context(), name, WriteOptions{}); errs.KindOf(err) != errs.LeaseHeld {
			t.Errorf("a second open: %v", err)
		}
		second, err := s.OpenWriter(t.Context(), name, WriteOptions{Force: true})
		if err != nil || errs.KindOf(first.Writer.Err()) != errs.LeaseLost {
			t.Fatalf("an open with force: %v; the first writer: %v", err, first.Writer.Err())
		}
		if err := s.Close(); err != nil || !first.Closed() || !second.Closed() || len(m.released) != 1 || m.released[0] != 2 {
			t.Errorf("close: %v; handles closed: %v, %v; released epochs %v", err, first.Closed(), second.Closed(), m.released)
		}
		if _, err := s.OpenWriter(t.Context(), name, WriteOptions{}); errs.KindOf(err) != errs.Closed || len(m.released) != 2 {
			t.Errorf("an open after the close: %v; released epochs %v", err, m.released)
		}
	})
}

func TestAnOpenThatCannotReplayTheLogReturnsTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &emptyVolume{lastSeq: 5}
		if _, err := m.connect(t).OpenWriter(t.Context(), name, WriteOptions{}); errs.KindOf(err) != errs.Corrupt || len(m.released) != 1 {
			t.Errorf("got %v; released epochs %v", err, m.released)
		}
	})
}
