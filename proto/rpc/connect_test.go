package rpc

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/identitytest"
	"strake/internal/network"
	"strake/internal/network/memnet"
	"strake/proto/pb"
)

// busyListener begins each handshake only after a delay, as a server does that has many of them to make.
type busyListener struct {
	net.Listener
	delay    time.Duration
	done     <-chan struct{}
	accepted atomic.Int32
}

func (l *busyListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil {
		l.accepted.Add(1)
		select {
		case <-time.After(l.delay):
		case <-l.done:
		}
	}
	return c, err
}

// busyNetwork has one busyListener, and can drop all attempts to connect.
type busyNetwork struct {
	*memnet.Network
	busyListener
	cut atomic.Bool
}

func (n *busyNetwork) Listen(ctx context.Context, address string) (_ net.Listener, err error) {
	n.Listener, err = n.Network.Listen(ctx, address)
	return &n.busyListener, err
}

func (n *busyNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	if n.cut.Load() {
		<-ctx.Done()
	}
	return n.Network.Dial(ctx, address)
}

// serveBusy starts a leader with TLS, and returns a Meta that calls it.
func serveBusy(t *testing.T, delay time.Duration) (*busyNetwork, *Meta, string) {
	n := &busyNetwork{Network: memnet.New(), busyListener: busyListener{delay: delay, done: t.Context().Done()}}
	authority, addr := identitytest.New(t, n), n.Reserve()
	policy := authority.Policy(identity.Meta, "meta")
	l, err := policy.ListenFor(t.Context(), addr, network.Port{Protocol: network.Public})
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer(policy.ServerOptions()...)
	pb.RegisterMetaServer(s, &leader{})
	go s.Serve(l)
	t.Cleanup(s.Stop)
	m, err := NewMeta(addr, authority.Policy(identity.Admin, "admin"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(m.Close)
	return n, m, addr
}

func peekWithin(t *testing.T, conn grpc.ClientConnInterface, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	_, err := pb.NewMetaClient(conn).Peek(ctx, &pb.PeekRequest{})
	return pb.FromStatus(err)
}

func TestAHandshakeOutlivesTheCallThatBeganIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, m, _ := serveBusy(t, 8*time.Second)
		if err := peekWithin(t, m.Leader(), 3*time.Second); err == nil {
			t.Fatal("a call succeeded before the handshake")
		}
		if err := peekWithin(t, m.Leader(), 6*time.Second); err != nil || n.accepted.Load() != 1 {
			t.Fatalf("the next call returned %v after %d handshakes, want success after one", err, n.accepted.Load())
		}
	})
}

func TestCallsLeaveAServerThatDoesNotConnect(t *testing.T) {
	for name, cut := range map[string]bool{"hung": false, "unreachable": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, m, addr := serveBusy(t, time.Hour)
				n.cut.Store(cut)
				conn, err := m.Pool().Get(addr)
				if err != nil {
					t.Fatal(err)
				}
				began := time.Now()
				for range 5 {
					if err := peekWithin(t, conn, time.Minute); errs.KindOf(err) != errs.Unavailable {
						t.Fatalf("got %v, want unavailable", err)
					}
				}
				stream, err := pb.NewMetaClient(conn).Backup(t.Context(), &pb.BackupRequest{})
				if errs.KindOf(pb.FromStatus(err)) != errs.Unavailable {
					t.Fatalf("got the stream %v and %v, want unavailable", stream, err)
				}
				if waited := time.Since(began); waited > time.Second {
					t.Errorf("the calls waited for %v in all, want at most a second", waited)
				}
			})
		})
	}
}

func TestAServerThatWasUnreachableIsFoundSoon(t *testing.T) {
	for away := time.Second; away < time.Minute; away += 7300 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			n, m, _ := serveBusy(t, 0)
			n.cut.Store(true)
			if err := peekWithin(t, m.Leader(), away); err == nil {
				t.Fatal("an unreachable server answered")
			}
			n.cut.Store(false)
			if err := peekWithin(t, m.Leader(), 2600*time.Millisecond); err != nil {
				t.Errorf("after %v away: %v", away, err)
			}
		})
	}
}

// askLeaderless makes a call for some time while no server leads, and returns when it asked.
func askLeaderless(ctx context.Context, t *testing.T, outage time.Duration) (asked []time.Duration) {
	m, err := NewMeta("127.0.0.1:1", network.Policy{Network: memnet.New()})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	began := time.Now()
	err = m.Do(ctx, func(context.Context, pb.MetaClient) error {
		asked = append(asked, time.Since(began))
		if time.Since(began) < outage {
			return errs.New(errs.NotLeader, "", "no leader")
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return asked
}

func TestCallsBackOffWhileThereIsNoLeader(t *testing.T) {
	for name, c := range map[string]struct {
		unhurried, outage, late time.Duration
		most                    int
	}{
		"an election":     {outage: 3 * time.Second, late: 100 * time.Millisecond, most: 80},
		"a long outage":   {outage: time.Minute, late: 1100 * time.Millisecond, most: 200},
		"background work": {unhurried: time.Second, outage: 3 * time.Second, late: 1100 * time.Millisecond, most: 5},
	} {
		synctest.Test(t, func(t *testing.T) {
			asked := askLeaderless(Unhurried(t.Context(), c.unhurried), t, c.outage)
			if late := asked[len(asked)-1] - c.outage; len(asked) > c.most || late > c.late {
				t.Errorf("%s: asked %d times and ended %v late, want at most %d and %v", name, len(asked), late, c.most, c.late)
			}
		})
	}
}
