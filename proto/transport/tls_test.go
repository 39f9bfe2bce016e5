package transport_test

import (
	"net"
	"testing"

	"strake/internal/identity"
	"strake/internal/identity/identitytest"
	"strake/internal/network"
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
