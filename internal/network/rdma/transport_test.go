package rdma_test

import (
	"errors"
	"flag"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"strake/internal/identity"
	"strake/internal/identity/identitytest"
	"strake/internal/network"
	"strake/internal/network/memnet"
	"strake/internal/network/rdma"
	"strake/internal/network/rdma/rdmatest"
	"strake/proto/frame"
	"strake/proto/tlsconn"
	"strake/proto/transport"
	"strake/proto/transport/transporttest"
)

var device = flag.String("device", "", "the RDMA device to test on; default: adapters in memory")

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// hosts returns a client's and a server's host, which both require RDMA.
func hosts(t testing.TB) (client, server *rdma.Host) {
	s, err := rdma.Parse("require", *device, "", "")
	must(t, err)
	if *device == "" {
		f := new(rdmatest.Fabric)
		return f.Host(s), f.Host(s)
	}
	client, err = rdma.New(s, nil, nil)
	must(t, err)
	return client, client
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// upgrading accepts connections as a chunk server does, with hello answered by handler.
type upgrading struct {
	net.Listener
	host    *rdma.Host
	handler transporttest.Handler
}

func (l upgrading) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if moved, err := l.upgrade(c); err == nil {
			return moved, nil
		}
		c.Close()
	}
}

func (l upgrading) upgrade(c net.Conn) (net.Conn, error) {
	link := rdma.Link{Messages: c, TCP: network.Raw(c)}
	if network.Cleartext(c) {
		link.Messages = link.TCP
	}
	hello := make([]byte, frame.HeaderLen+len(new(frame.HelloBody).AppendTo(nil)))
	err := tlsconn.ConfirmCleartext(c)
	if err == nil {
		_, err = io.ReadFull(link.Messages, hello)
	}
	request, bad := frame.DecodeRequest(hello)
	if err := errors.Join(err, bad); err != nil {
		return nil, err
	}
	network.Admit(c)
	l.handler(request, hello[frame.HeaderLen:], nil, func(r frame.Reply, meta []byte, _ ...[]byte) {
		if r.Status == 0 {
			meta = append(meta, rdma.Version)
		}
		_, _ = link.Messages.Write(transporttest.Encode(request, r, meta))
	})
	moved, _, err := l.host.Answer(link, 0)
	if err != nil {
		return nil, err
	}
	if c = network.Move(c, moved); network.Encrypted(c) && !network.Cleartext(c) {
		return tlsconn.New(c, moved.Read, moved.Write), nil
	}
	return moved, nil
}

func overRDMA(client, server network.Policy) transporttest.Start {
	return func(t testing.TB, h transporttest.Handler, window int) (transport.Transport, string) {
		client.RDMA, server.RDMA = hosts(t)
		l, err := server.ListenFor(t.Context(), "127.0.0.1:0", network.Port{Protocol: network.Private})
		must(t, err)
		s := transporttest.Serve(upgrading{l, server.RDMA, h}, h)
		t.Cleanup(s.Close)
		return transport.NewTCP(client, transport.Settings{Window: window}), s.Addr()
	}
}

func TestTransport(t *testing.T) {
	authority := identitytest.New(t, nil)
	server, client := authority.Policy(identity.Chunk, "s"), authority.Policy(identity.Client, "c", "a")
	t.Run("Plain", func(t *testing.T) { transporttest.Run(t, overRDMA(network.Policy{}, network.Policy{})) })
	t.Run("TLS", func(t *testing.T) { transporttest.Run(t, overRDMA(client, server)) })
	client.TrustedFabric, server.TrustedFabric = true, true
	t.Run("TrustedFabric", func(t *testing.T) { transporttest.Run(t, overRDMA(client, server)) })
}

// A pool is patient with handshakes, but must not wait as long for RDMA, because TCP may work.
func TestANegotiationThatHangsTimesOutSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		policy := network.Policy{Network: memnet.New(), RDMA: new(rdmatest.Fabric).Host(rdma.Settings{Mode: rdma.Auto})}
		l, err := policy.Listen(t.Context(), "127.0.0.1:0")
		must(t, err)
		defer l.Close()
		pool := transport.NewPool(transport.NewTCP(policy, transport.Settings{}), transport.PoolOptions{})
		defer pool.Close()
		go pool.Get(t.Context(), l.Addr().String())

		c, err := l.Accept()
		must(t, err)
		defer c.Close()
		header := make([]byte, frame.HeaderLen)
		_, err = io.ReadFull(c, header)
		must(t, err)
		hello, err := frame.DecodeRequest(header)
		must(t, err)
		_, err = c.Write(transporttest.Encode(hello, frame.Reply{}, append(new(frame.HelloReply).AppendTo(nil), rdma.Version)))
		must(t, err)
		time.Sleep(2100 * time.Millisecond)
		if why := policy.RDMA.Failure(l.Addr().String()); why == nil || why.Reason != rdma.TimedOut {
			t.Errorf("the next connection would fall back because of %v, want a timeout", why)
		}
	})
}
