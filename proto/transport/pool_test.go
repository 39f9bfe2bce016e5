package transport_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/errs"
	"strake/internal/network"
	"strake/internal/network/memnet"
	"strake/proto/frame"
	"strake/proto/transport"
	"strake/proto/transport/transporttest"
)

func hello(_ frame.Request, _, _ []byte, reply transporttest.ReplyFunc) {
	body := frame.HelloReply{Server: 1}
	reply(frame.Reply{}, body.AppendTo(nil))
}

// servers is a transport to named servers on an in-memory network. Use it in a bubble.
type servers struct {
	*transport.TCP
	t       *testing.T
	policy  network.Policy
	running map[string]*transporttest.Server
}

func newServers(t *testing.T) *servers {
	s := &servers{t: t, policy: network.Policy{Network: memnet.New()}, running: map[string]*transporttest.Server{}}
	s.TCP = transport.NewTCPOver(func(ctx context.Context, name string) (net.Conn, error) {
		return s.policy.Dial(ctx, addressOf(name))
	}, transport.Settings{})
	return s
}

func addressOf(name string) string { return fmt.Sprint("127.0.0.1:", 1000+int(name[0])) }

func (s *servers) Serve(name string, h transporttest.Handler) {
	l, err := s.policy.Listen(s.t.Context(), addressOf(name))
	if err != nil {
		s.t.Fatal(err)
	}
	s.running[name] = transporttest.Serve(l, h)
	s.t.Cleanup(s.running[name].Close)
}

// Stop returns when clients have seen their connections end.
func (s *servers) Stop(name string) {
	s.running[name].Close()
	synctest.Wait()
}

func TestPoolConnectsOnceForMany(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hellos atomic.Int32
		m := newServers(t)
		m.Serve("a", func(r frame.Request, meta, payload []byte, reply transporttest.ReplyFunc) {
			hellos.Add(1)
			hello(r, meta, payload, reply)
		})
		p := transport.NewPool(m, transport.PoolOptions{})
		defer p.Close()
		var wg sync.WaitGroup
		for i := range 32 {
			wg.Go(func() {
				if _, err := p.GetLane(t.Context(), "a", transport.Lane(i%2)); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if hellos.Load() != 2 || p.Len() != 2 {
			t.Fatalf("%d hellos on %d lanes, want 2 on 2", hellos.Load(), p.Len())
		}
	})
}

func TestPoolPausesAfterFailureAndRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newServers(t)
		p := transport.NewPool(m, transport.PoolOptions{})
		defer p.Close()
		fail := func() {
			t.Helper()
			if _, err := p.Get(t.Context(), "a"); !errors.Is(err, errs.Unavailable) {
				t.Fatalf("got %v, want unavailable", err)
			}
		}
		fail()
		m.Serve("a", hello)
		fail() // pauses
		time.Sleep(50 * time.Millisecond)
		first, err := p.Get(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		m.Stop("a")
		m.Serve("a", hello)
		second, err := p.Get(t.Context(), "a")
		if err != nil || second == first {
			t.Fatalf("a broken connection was not replaced at once: %v", err)
		}
	})
}

func TestPoolGivesUpWithTheCallersContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newServers(t)
		m.Serve("a", func(frame.Request, []byte, []byte, transporttest.ReplyFunc) {})
		p := transport.NewPool(m, transport.PoolOptions{})
		defer p.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		if _, err := p.Get(ctx, "a"); !errors.Is(err, errs.Deadline) && errs.KindOf(err) != errs.Deadline {
			t.Fatalf("got %v, want deadline", err)
		}
	})
}

func TestPoolIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newServers(t)
		for _, a := range []string{"a", "b", "c"} {
			m.Serve(a, hello)
		}
		p := transport.NewPool(m, transport.PoolOptions{Most: 2})
		for _, a := range []string{"a", "b"} {
			if _, err := p.Get(t.Context(), a); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := p.Get(t.Context(), "c"); !errors.Is(err, errs.Overloaded) {
			t.Fatalf("got %v, want overloaded", err)
		}
		m.Stop("a")
		if _, err := p.Get(t.Context(), "c"); err != nil {
			t.Fatalf("a lane whose connection is gone was not given up: %v", err)
		}
		p.Close()
		if _, err := p.Get(t.Context(), "b"); !errors.Is(err, errs.Closed) {
			t.Fatalf("got %v, want closed", err)
		}
	})
}

// TestLanesLeaveRoomForSharedConnections: half of the pool is for them alone.
func TestLanesLeaveRoomForSharedConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newServers(t)
		m.Serve("a", hello)
		m.Serve("b", hello)
		p := transport.NewPool(m, transport.PoolOptions{Most: 4})
		defer p.Close()
		for lane := range transport.Lane(2) {
			if _, err := p.GetLane(t.Context(), "a", lane+1); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := p.GetLane(t.Context(), "a", 3); !errors.Is(err, errs.Overloaded) {
			t.Errorf("a third lane: %v, want overloaded", err)
		}
		for _, a := range []string{"a", "b"} {
			if _, err := p.Get(t.Context(), a); err != nil {
				t.Errorf("the shared connection to %s: %v", a, err)
			}
		}
	})
}

func TestIdleConnectionClosesAndIsReplaced(t *testing.T) {
	s := serveRaw(t, func(frame.Request) []byte { return nil })
	tcp := transport.NewTCP(network.Policy{}, transport.Settings{Idle: 5 * time.Millisecond})
	p := transport.NewPool(tcp, transport.PoolOptions{})
	defer p.Close()
	first, err := p.Get(t.Context(), s.addr)
	if err != nil {
		t.Fatal(err)
	}
	<-s.ended
	if !errors.Is(first.Err(), errs.Unavailable) {
		t.Fatalf("got %v, want unavailable", first.Err())
	}
	second, err := p.Get(t.Context(), s.addr)
	if err != nil || second == first {
		t.Fatalf("the closed connection was not replaced: %v", err)
	}
}

func TestAHandshakeOutlivesTheCallsThatWaitedForIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hellos atomic.Int32
		answer := make(chan struct{})
		m := newServers(t)
		m.Serve("a", func(r frame.Request, meta, payload []byte, reply transporttest.ReplyFunc) {
			hellos.Add(1)
			<-answer
			hello(r, meta, payload, reply)
		})
		p := transport.NewPool(m, transport.PoolOptions{})
		defer p.Close()
		began := time.Now()
		for range 3 {
			if _, err := p.Get(t.Context(), "a"); errs.KindOf(err) != errs.Deadline {
				t.Errorf("got %v, want deadline", err)
			}
		}
		if waited := time.Since(began); waited > 2*time.Second {
			t.Errorf("the calls waited for %v in all, want at most 2 s", waited)
		}
		time.Sleep(6 * time.Second)
		close(answer)
		synctest.Wait()
		if _, err := p.Get(t.Context(), "a"); err != nil || hellos.Load() != 1 {
			t.Errorf("got %v after %d hellos, want a connection after one", err, hellos.Load())
		}
	})
}

// cutNetwork drops all attempts to connect that begin before a time, and records them.
type cutNetwork struct {
	network.Network
	until    time.Time
	attempts []time.Time
}

func (n *cutNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	n.attempts = append(n.attempts, time.Now())
	if time.Now().Before(n.until) {
		<-ctx.Done()
	}
	return n.Network.Dial(ctx, address)
}

func TestAnUnreachableServerIsRetriedWithJitterAndFoundSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newServers(t)
		m.Serve("a", hello)
		n := &cutNetwork{Network: m.policy.Network, until: time.Now().Add(5 * time.Minute)}
		p := transport.NewPool(transport.NewTCP(network.Policy{Network: n}, transport.Settings{}), transport.PoolOptions{})
		defer p.Close()
		for _, err := p.Get(t.Context(), addressOf("a")); err != nil; _, err = p.Get(t.Context(), addressOf("a")) {
			if errs.KindOf(err) != errs.Deadline {
				t.Fatalf("got %v, want deadline", err)
			}
			time.Sleep(10 * time.Millisecond)
		}
		intervals := map[time.Duration]bool{}
		for i := len(n.attempts) / 2; i < len(n.attempts); i++ {
			interval := n.attempts[i].Sub(n.attempts[i-1])
			intervals[interval] = true
			if interval > 4020*time.Millisecond {
				t.Errorf("attempt %d came %v after the one before", i, interval)
			}
		}
		if len(intervals) < 3 {
			t.Errorf("the attempts came in step, at the intervals %v", intervals)
		}
	})
}
