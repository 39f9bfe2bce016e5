package peers

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"strake/client/internal/session"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/network/memnet"
	"strake/internal/qos"
	"strake/internal/task"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/transport"
	"strake/proto/transport/transporttest"
)

// oneServer is a transport to server 1 that remembers its connections. Use it in a bubble.
type oneServer struct {
	tcp     *transport.TCP
	crowded atomic.Bool // what the replies say

	mu    sync.Mutex
	conns []transport.Conn // guarded by mu
}

func startOneServer(t *testing.T) (*oneServer, *Peers) {
	policy := network.Policy{Network: memnet.New()}
	listener, err := policy.Listen(t.Context(), "127.0.0.1:7410")
	if err != nil {
		t.Fatal(err)
	}
	s := &oneServer{tcp: transport.NewTCP(policy, transport.Settings{})}
	server := transporttest.Serve(listener, s.answer)
	t.Cleanup(server.Close)
	p := New(session.New(task.Real, nil, session.Config{}), s, nil)
	t.Cleanup(p.Close)
	p.Session.Places.Learn(nil, []*pb.ServerAddress{{Server: 1, DataAddress: server.Addr(), Up: true}})
	return s, p
}

func (s *oneServer) answer(r frame.Request, _, _ []byte, reply transporttest.ReplyFunc) {
	switch r.Kind {
	case frame.Hello:
		reply(frame.Reply{}, (&frame.HelloReply{Server: 1}).AppendTo(nil))
	case frame.Read: // It takes time, so that a backlog forms.
		time.AfterFunc(time.Millisecond, func() { reply(frame.Reply{Crowded: s.crowded.Load()}, nil, make([]byte, 1<<20)) })
	default:
		reply(frame.Reply{Crowded: s.crowded.Load()}, nil)
	}
}

func (s *oneServer) Dial(ctx context.Context, addr string, hello frame.HelloBody) (transport.Conn, error) {
	conn, err := s.tcp.Dial(ctx, addr, hello)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns = append(s.conns, conn)
	return conn, nil
}

func (s *oneServer) openConnections() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, conn := range s.conns {
		if conn.Err() == nil {
			n++
		}
	}
	return n
}

func TestBeyondThePoolsLimitEachClassKeepsAConnectionOfItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, p := startOneServer(t)
		p.pool = transport.NewPool(s, transport.PoolOptions{Most: 2}) // It has room for one job.
		connect := func(tenant string, class layout.Class) transport.Conn {
			conn, err := p.dial(t.Context(), 1, LaneOf(&frame.Request{Job: qos.JobOf(tenant, "job"), Class: class}))
			if err != nil {
				t.Fatalf("tenant %s in class %v: %v", tenant, class, err)
			}
			return conn
		}
		taken := map[transport.Conn]bool{connect("first", layout.ClassTraining): true}
		for _, class := range []layout.Class{layout.ClassTraining, layout.ClassCheckpoint, layout.ClassInference} {
			conn := connect("a", class)
			if taken[conn] {
				t.Errorf("class %v has no connection of its own", class)
			}
			taken[conn] = true
			if connect("b", class) != conn {
				t.Errorf("the jobs in class %v do not share a connection", class)
			}
		}
	})
}

func TestAClientKeepsOneConnectionWhileTheServerIsCrowded(t *testing.T) {
	for _, kind := range []frame.Kind{frame.Read, frame.Append} {
		t.Run(kind.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, p := startOneServer(t)
				for _, step := range []struct {
					crowded bool
					want    int
				}{{false, 1 + extraConnections}, {true, 1}, {false, 1 + extraConnections}} {
					s.crowded.Store(step.crowded)
					for range 4 { // The pauses are too short to close a connection that is still in use.
						transferBurst(t, p, kind)
						time.Sleep(transport.DefaultIdle * 9 / 10)
					}
					for range 2 * uploadSample / (burstCalls << 20) { // At least one whole sample is fast.
						transferBurst(t, p, kind)
					}
					synctest.Wait()
					if got := s.openConnections(); got != step.want {
						t.Fatalf("crowded is %v, and %d connections are open, want %d", step.crowded, got, step.want)
					}
				}
			})
		})
	}
}

const burstCalls = 8

// transferBurst reads or appends burstCalls MiB at once, on as many devices.
func transferBurst(t *testing.T, p *Peers, kind frame.Kind) {
	done := make(chan error, burstCalls)
	for device := range layout.DeviceID(burstCalls) {
		target, data := Target{Server: 1, Device: device}, make([]byte, 1<<20)
		call := &transport.Call{Request: frame.Request{Kind: kind, Class: layout.ClassTraining}, Done: func(c *transport.Call) { done <- c.Err }}
		if kind == frame.Append {
			call.Payload = [][]byte{data}
			p.Submit(t.Context(), target, call)
			continue
		}
		call.Into = [][]byte{data}
		submit := func(conn transport.Conn) error { return conn.Submit(call) }
		if err := p.DeliverRead(t.Context(), target, LaneOf(&call.Request), len(data), submit); err != nil {
			t.Fatal(err)
		}
	}
	for range burstCalls {
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
}

// staleName is a transport on which a server's name leads to another server until the name is corrected.
type staleName struct {
	tcp     *transport.TCP
	leadsTo atomic.Pointer[transporttest.Server]
	dials   atomic.Int64
}

func (s *staleName) Dial(ctx context.Context, _ string, hello frame.HelloBody) (transport.Conn, error) {
	s.dials.Add(1)
	return s.tcp.Dial(ctx, s.leadsTo.Load().Addr(), hello)
}

func TestANameThatLedToAnotherServerIsLookedUpAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		policy := network.Policy{Network: memnet.New()}
		start := func(id layout.ServerID, addr string) *transporttest.Server {
			listener, err := policy.Listen(t.Context(), addr)
			if err != nil {
				t.Fatal(err)
			}
			server := transporttest.Serve(listener, func(_ frame.Request, _, _ []byte, reply transporttest.ReplyFunc) {
				reply(frame.Reply{}, (&frame.HelloReply{Server: id}).AppendTo(nil))
			})
			t.Cleanup(server.Close)
			return server
		}
		name := &staleName{tcp: transport.NewTCP(policy, transport.Settings{})}
		name.leadsTo.Store(start(2, "127.0.0.2:7410"))
		p := New(session.New(task.Real, nil, session.Config{}), name, nil)
		t.Cleanup(p.Close)
		p.Session.Places.Learn(nil, []*pb.ServerAddress{{Server: 1, DataAddress: "chunkd-1:7410", Up: true}})
		for range 100 {
			_, err := p.dial(t.Context(), 1, transport.Shared)
			if err == nil {
				t.Fatal("server 2 was taken for server 1")
			}
		}
		if name.dials.Load() != 1 {
			t.Errorf("100 calls at one moment made %d handshakes", name.dials.Load())
		}

		name.leadsTo.Store(start(1, "127.0.0.1:7410"))
		time.Sleep(3 * time.Second)
		_, err := p.dial(t.Context(), 1, transport.Shared)
		if err != nil {
			t.Fatalf("after the name was corrected: %v", err)
		}
	})
}
