package memnet

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/nettest"

	"strake/internal/errs"
	"strake/internal/network"
)

// both runs a test on this package's network and on TCP.
func both(t *testing.T, test func(*testing.T, network.Policy)) {
	t.Run("memory", func(t *testing.T) { test(t, network.Policy{Network: New()}) })
	t.Run("tcp", func(t *testing.T) { test(t, network.Policy{}) })
}

func connect(t *testing.T, p network.Policy) (client, server net.Conn) {
	t.Helper()
	l, err := p.Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if client, err = p.Dial(t.Context(), l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if server, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close(); server.Close() })
	return client, server
}

func TestConnectionsKeepTheContractOfNetConn(t *testing.T) {
	nettest.TestConn(t, func() (net.Conn, net.Conn, func(), error) {
		n := New()
		n.Buffer = 64 << 10
		a, b := connect(t, network.Policy{Network: n})
		return a, b, func() { a.Close(); b.Close() }, nil
	})
}

func TestAnAddressHasOneListener(t *testing.T) {
	both(t, func(t *testing.T, p network.Policy) {
		l, err := p.Listen(t.Context(), "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := p.Listen(t.Context(), l.Addr().String()); errs.KindOf(err) != errs.Busy {
			t.Errorf("a second listener: got %v, want Busy", err)
		}
		l.Close()
		if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept after Close: %v", err)
		}
	})
}

func TestAnAddressWithoutAListenerRefuses(t *testing.T) {
	n := New()
	if _, err := n.Dial(t.Context(), n.Reserve()); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestThePeerSeesCloseAsEOFAndAResetAsAnError(t *testing.T) {
	both(t, func(t *testing.T, p network.Policy) {
		client, server := connect(t, p)
		io.WriteString(client, "last words")
		client.Close()
		if got, err := io.ReadAll(server); string(got) != "last words" || err != nil {
			t.Errorf("after Close: read %q, %v", got, err)
		}
		client, server = connect(t, p)
		client.(interface{ SetLinger(int) error }).SetLinger(0)
		client.Close()
		if _, err := io.ReadAll(server); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("after a reset: %v", err)
		}
	})
}

func TestFakeTimeAdvancesWhileAWriteIsBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const bufferSize = 1000
		small := New()
		small.Buffer = bufferSize
		client, _ := connect(t, network.Policy{Network: small})
		began := time.Now()
		client.SetWriteDeadline(began.Add(time.Hour))
		n, err := client.Write(make([]byte, 2*bufferSize))
		if n != bufferSize || !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != time.Hour {
			t.Errorf("wrote %d bytes in %v: %v; want one buffer and a timeout after an hour", n, time.Since(began), err)
		}
	})
}

func TestBytesArriveAfterTheLatencyAndBeforeEOF(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := New()
		n.Latency = time.Second
		client, server := connect(t, network.Policy{Network: n})
		began := time.Now()
		io.WriteString(client, "late")
		client.Close()
		if got, err := io.ReadAll(server); string(got) != "late" || err != nil || time.Since(began) != time.Second {
			t.Errorf("read %q after %v: %v", got, time.Since(began), err)
		}
	})
}
