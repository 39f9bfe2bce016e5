package transport_test

import (
	"net"
	"testing"

	"go.uber.org/goleak"

	"strake/internal/network"
	"strake/proto/transport"
	"strake/proto/transport/transporttest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func listen(t testing.TB) net.Listener {
	t.Helper()
	l, err := network.Policy{}.Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func startTCP(t testing.TB, h transporttest.Handler, window int) (transport.Transport, string) {
	s := transporttest.Serve(listen(t), h)
	t.Cleanup(s.Close)
	return transport.NewTCP(network.Policy{}, transport.Settings{Window: window}), s.Addr()
}

func TestTCP(t *testing.T) { transporttest.Run(t, startTCP) }

// TestStream runs the suite over a connection that is no socket.
func TestStream(t *testing.T) {
	transporttest.Run(t, func(t testing.TB, h transporttest.Handler, window int) (transport.Transport, string) {
		s := transporttest.Serve(listen(t), h)
		t.Cleanup(s.Close)
		return transport.NewStreamTCP(network.Policy{}, transport.Settings{Window: window}), s.Addr()
	})
}
