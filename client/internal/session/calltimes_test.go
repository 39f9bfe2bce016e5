package session

import (
	"context"
	"slices"
	"testing"

	"google.golang.org/grpc"

	"strake/internal/task"
	"strake/proto/pb"
)

// closingLeader records the requests to close a session.
type closingLeader struct {
	service
	counts []int // in each request
}

func (m *closingLeader) Do(ctx context.Context, call func(context.Context, pb.MetaClient) error) error {
	return call(ctx, m)
}

func (m *closingLeader) CloseSession(_ context.Context, r *pb.CloseSessionRequest, _ ...grpc.CallOption) (*pb.CloseSessionReply, error) {
	m.counts = append(m.counts, len(r.Calls))
	return &pb.CloseSessionReply{}, nil
}

func TestUnacknowledgedCallsAreRepeatedAndSentWithTheClose(t *testing.T) {
	leader := &closingLeader{}
	s := New(task.Real, leader, Config{})
	s.learnObjectives([]*pb.Objective{{Class: 1, P99Ns: 1}})
	for range 3 {
		s.Calls.Of("t").In(1).Start(t.Context()).Stop(1, nil)
		if report := s.callReport.next(&s.Calls); len(report) != 1 || report[0].Number != 1 {
			t.Errorf("got %v, want only the first count", report)
		}
	}
	s.Close()
	if want := []int{2}; !slices.Equal(leader.counts, want) {
		t.Errorf("the requests to close had %v counts, want %v", leader.counts, want)
	}
}
