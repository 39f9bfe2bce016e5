package rpc

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/internal/network"
	"strake/internal/network/memnet"
	"strake/proto/pb"
)

// leader answers, until it hangs: then calls wait until they are given up.
type leader struct {
	pb.UnimplementedMetaServer
	hangs chan struct{} // closed when it begins to
}

func (l *leader) Peek(ctx context.Context, _ *pb.PeekRequest) (*pb.PeekReply, error) {
	select {
	case <-l.hangs:
		<-ctx.Done()
		return nil, ctx.Err()
	default:
		return &pb.PeekReply{}, nil
	}
}

func serve(t *testing.T, net *memnet.Network) (l *leader, addr string) {
	t.Helper()
	at, err := net.Listen(t.Context(), net.Reserve())
	if err != nil {
		t.Fatal(err)
	}
	l = &leader{hangs: make(chan struct{})}
	s := grpc.NewServer()
	pb.RegisterMetaServer(s, l)
	go s.Serve(at)
	t.Cleanup(s.Stop)
	return l, at.Addr().String()
}

// TestACallDoesNotBeginWhereTheLastOneHung: heartbeats and renewals have so little
// time each that one hung attempt takes all of it.
func TestACallDoesNotBeginWhereTheLastOneHung(t *testing.T) {
	synctest.Test(t, testCallAfterAHang)
}

func testCallAfterAHang(t *testing.T) {
	net := memnet.New()
	first, a := serve(t, net)
	_, b := serve(t, net)
	m, err := NewMeta(a+","+b, network.Policy{Network: net})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	peek := func(within time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), within)
		defer cancel()
		return m.DoWithin(ctx, within, func(ctx context.Context, c pb.MetaClient) error {
			_, err := c.Peek(ctx, &pb.PeekRequest{})
			return err
		})
	}
	if err := peek(time.Minute); err != nil {
		t.Fatal(err)
	}
	close(first.hangs)
	if err := peek(50 * time.Millisecond); err == nil {
		t.Fatal("a server that hangs answered")
	}
	if err := peek(50 * time.Millisecond); err != nil {
		t.Fatalf("the other server was not asked: %v", err)
	}
}

func TestACellWithoutAMajorityIsToldFromAWrongAddress(t *testing.T) {
	for kind, want := range map[errs.Kind]string{errs.NotLeader: "strake meta recover", errs.Unavailable: "--cell"} {
		m, err := NewMeta("127.0.0.1:1", network.Policy{})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		err = m.Do(ctx, func(context.Context, pb.MetaClient) error {
			cancel()
			return pb.ToStatus(errs.New(kind, "", "no"))
		})
		if m.Close(); !strings.Contains(errs.HintOf(err), want) {
			t.Errorf("after %v: %v, with the hint %q; want one with %q", kind, err, errs.HintOf(err), want)
		}
	}
}

// overdue is a context whose deadline has passed, and whose timer has not run yet.
type overdue struct{ context.Context }

func (overdue) Deadline() (time.Time, bool) { return time.Unix(1, 0), true }

// gRPC looks at the clock, and may end a try before its context does.
func TestATryThatTheDeadlineCutsShortHidesNoEarlierAnswer(t *testing.T) {
	m, err := NewMeta("127.0.0.1:1", network.Policy{})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	answers := []error{errs.New(errs.Unavailable, "", "no quorum"), context.DeadlineExceeded}
	err = m.Do(overdue{ctx}, func(context.Context, pb.MetaClient) (err error) {
		if len(answers) == 0 {
			cancel()
			return errs.New(errs.Unavailable, "", "given up")
		}
		err, answers = answers[0], answers[1:]
		return err
	})
	if errs.KindOf(err) != errs.Unavailable || !strings.Contains(err.Error(), "no quorum") {
		t.Errorf("got %v, want unavailable for want of a quorum", err)
	}
}
