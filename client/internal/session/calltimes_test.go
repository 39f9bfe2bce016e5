package session

import (
	"context"
	"slices"
	"testing"

	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/internal/pb/objectivepb"
	"strake/internal/task"
	"strake/proto/pb"
)

// oldLeader refuses to close a session with a field that it does not know.
type oldLeader struct {
	service
	counts []int // in each request
}

func (m *oldLeader) Do(ctx context.Context, call func(context.Context, pb.MetaClient) error) error {
	return call(ctx, m)
}

func (m *oldLeader) CloseSession(_ context.Context, r *pb.CloseSessionRequest, _ ...grpc.CallOption) (*pb.CloseSessionReply, error) {
	m.counts = append(m.counts, len(r.Calls))
	if len(r.Calls) > 0 {
		return nil, errs.New(errs.Version, "", "unknown field")
	}
	return &pb.CloseSessionReply{}, nil
}

func TestUnacknowledgedCallsAreRepeatedAndDoNotPreventAClose(t *testing.T) {
	leader := &oldLeader{}
	s := New(task.Real, leader, Config{})
	s.learnObjectives([]*objectivepb.Objective{{Class: 1, P99Ns: 1}})
	for range 3 {
		s.Calls.Of("t").In(1).Start(t.Context()).Stop(1, nil)
		if report := s.callReport.next(&s.Calls); len(report) != 1 || report[0].Number != 1 {
			t.Errorf("got %v, want only the first count", report)
		}
	}
	s.Close()
	if want := []int{2, 0}; !slices.Equal(leader.counts, want) {
		t.Errorf("the requests to close had %v counts, want %v", leader.counts, want)
	}
}
