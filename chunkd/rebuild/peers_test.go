package rebuild

import (
	"bytes"
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/network/memnet"
	"strake/proto/frame"
	"strake/proto/transport/transporttest"
)

// testSource is a server that answers reads of segment 1 with ones and ignores all others.
type testSource struct {
	*transporttest.Server
	t      *testing.T
	policy network.Policy
	addr   string
	remote remote

	mu     sync.Mutex
	hellos int
}

func newTestSource(t *testing.T) *testSource {
	n := memnet.New()
	s := &testSource{t: t, policy: network.Policy{Network: n}, addr: n.Reserve()}
	s.remote = remote{peers: newPeers(Config{Dial: s.policy.Dial})}
	t.Cleanup(s.remote.pool.Close)
	s.start()
	return s
}

func (s *testSource) start() {
	l, err := s.policy.Listen(s.t.Context(), s.addr)
	if err != nil {
		s.t.Fatal(err)
	}
	answered := frame.ReadBody{Shard: frame.ShardRef{ShardKey: layout.ShardKey{Segment: 1}}}
	s.Server = transporttest.Serve(l, func(req frame.Request, meta, _ []byte, reply transporttest.ReplyFunc) {
		s.mu.Lock()
		defer s.mu.Unlock()
		switch {
		case req.Kind == frame.Hello:
			s.hellos++
			reply(frame.Reply{}, (&frame.HelloReply{Handle: 7}).AppendTo(nil))
		case req.Token != 7 || req.Class != layout.ClassBackground:
			s.t.Errorf("a request with token %d in class %d", req.Token, req.Class)
		case bytes.Equal(meta, answered.AppendTo(nil)):
			reply(frame.Reply{}, nil, bytes.Repeat([]byte{1}, layout.BlockSize))
		}
	})
	s.t.Cleanup(s.Close)
}

func (s *testSource) read(ctx context.Context, segment layout.SegmentID) error {
	buf := make([]byte, layout.BlockSize)
	err := s.remote.Read(ctx, s.addr, frame.ShardRef{ShardKey: layout.ShardKey{Segment: segment}}, nil, buf)
	if err == nil && buf[len(buf)-1] != 1 {
		s.t.Error("a read succeeded without data")
	}
	return err
}

func TestAnUnansweredReadEndsWithItsContextOrTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestSource(t)
		for limit, want := range map[time.Duration]errs.Kind{time.Second: errs.Deadline, time.Hour: errs.Unavailable} {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			began := time.Now()
			if err := s.read(ctx, 2); errs.KindOf(err) != want || time.Since(began) != min(limit, callTimeout) {
				t.Errorf("with a limit of %v: %v after %v", limit, err, time.Since(began))
			}
			cancel()
		}
	})
}

func TestReadsInFlightHaveTheirOwnConnectionsAndReuseThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestSource(t)
		go s.read(t.Context(), 2)
		synctest.Wait()
		for range 3 {
			if err := s.read(t.Context(), 1); err != nil {
				t.Fatal(err)
			}
		}
		if synctest.Wait(); s.hellos != 2 {
			t.Errorf("%d connections, want 2", s.hellos)
		}
	})
}

func TestAReadSucceedsRightAfterItsSourceRestarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestSource(t)
		for range 3 {
			if err := s.read(t.Context(), 1); err != nil {
				t.Fatal(err)
			}
			s.Close()
			s.start()
		}
	})
}
