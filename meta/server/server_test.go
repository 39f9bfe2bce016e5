package server

import (
	"context"
	"testing"

	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/proto/pb"
)

// follower is a Replica that does not lead.
type follower struct{ Replica }

func (follower) Leading() error { return errs.New(errs.NotLeader, "", "another server leads") }

func TestAFollowerHandlesNoCallButPeek(t *testing.T) {
	s := New(Options{Replica: follower{}, Machine: NewMachine(nil)})
	for _, method := range pb.Meta_ServiceDesc.Methods {
		handled := false
		_, err := method.Handler(s, t.Context(), func(any) error { return nil },
			func(ctx context.Context, req any, info *grpc.UnaryServerInfo, _ grpc.UnaryHandler) (any, error) {
				return s.intercept(ctx, req, info, func(context.Context, any) (any, error) { handled = true; return nil, nil })
			})
		if handled != (method.MethodName == "Peek") || !handled && errs.KindOf(pb.FromStatus(err)) != errs.NotLeader {
			t.Errorf("%s: handled %v, error %v", method.MethodName, handled, err)
		}
	}
}
