package transport_test

import (
	"net"
	"testing"
	"testing/synctest"

	"strake/internal/identity"
	"strake/internal/identity/identitytest"
	"strake/internal/network"
	"strake/internal/network/memnet"
	"strake/proto/frame"
	"strake/proto/tlsconn"
	"strake/proto/transport"
	"strake/proto/transport/transporttest"
)

// batching accepts connections that send through tlsconn, as a chunk server's do.
type batching struct{ net.Listener }

func (l batching) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return tlsconn.New(c, network.Raw(c).Read, network.Raw(c).Write), nil
}

func TestTLS(t *testing.T) {
	authority := identitytest.New(t, nil)
	server, client := authority.Policy(identity.Chunk, "s"), authority.Policy(identity.Client, "c", "a")
	transporttest.Run(t, func(t testing.TB, h transporttest.Handler, window int) (transport.Transport, string) {
		l, err := server.ListenFor(t.Context(), "127.0.0.1:0", network.Port{Protocol: network.Private})
		if err != nil {
			t.Fatal(err)
		}
		s := transporttest.Serve(batching{l}, h)
		t.Cleanup(s.Close)
		return transport.NewTCP(client, transport.Settings{Window: window}), s.Addr()
	})
}

func TestABusyConnectionIsReplacedBeforeItsKeysHaveCarried128GiB(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		authority, wires := identitytest.New(t, nil), memnet.New()
		server, client := authority.Policy(identity.Chunk, "s"), authority.Policy(identity.Client, "c", "a")
		server.Network, client.Network = wires, wires
		l, err := server.ListenFor(t.Context(), addressOf("a"), network.Port{Protocol: network.Private})
		if err != nil {
			t.Fatal(err)
		}
		unanswered := make(chan transporttest.ReplyFunc, 1)
		successors := make(chan bool, 2)
		s := transporttest.Serve(batching{l}, func(r frame.Request, meta, payload []byte, reply transporttest.ReplyFunc) {
			if r.Kind == frame.Hello {
				successors <- r.Successor
				hello(r, meta, payload, reply)
			} else {
				unanswered <- reply
			}
		})
		defer s.Close()
		pool := transport.NewPool(transport.NewTCP(client, transport.Settings{}), transport.PoolOptions{})
		defer pool.Close()
		first, err := pool.Get(t.Context(), s.Addr())
		if err != nil {
			t.Fatal(err)
		}
		done := make(chan error, 1)
		if err := first.Submit(&transport.Call{Request: frame.Request{Kind: frame.Ping}, Done: func(c *transport.Call) { done <- c.Err }}); err != nil {
			t.Fatal(err)
		}
		for _, replaced := range []bool{false, true} {
			transport.CountAsSent(first, 60<<30)
			if c, _ := pool.Peek(s.Addr(), transport.Shared); c != first {
				t.Fatal("the old connection does not serve until the new one is open")
			}
			synctest.Wait()
			if c, open := pool.Peek(s.Addr(), transport.Shared); !open || (c != first) != replaced {
				t.Fatalf("open: %v; replaced: %v, want %v", open, c != first, replaced)
			}
		}
		if older, newer := <-successors, <-successors; older || !newer {
			t.Errorf("the hellos call their connections successors: %v and %v, want only the second", older, newer)
		}
		(<-unanswered)(frame.Reply{}, nil)
		if err := <-done; err != nil {
			t.Errorf("the call that was in flight: %v", err)
		}
	})
}
