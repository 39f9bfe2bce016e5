package transport_test

import (
	"context"
	"math"
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"strake/proto/frame"
	"strake/proto/transport"
	"strake/proto/transport/transporttest"
)

func TestAClientSendsAtThePaceThatRepliesAskFor(t *testing.T) {
	paces := make(chan uint32, 1)
	s := serveRaw(t, func(r frame.Request) []byte {
		if r.Kind == frame.Hello {
			return nil
		}
		return transporttest.Encode(r, frame.Reply{Pace: <-paces}, nil)
	})
	socket, err := net.Dial("tcp", s.addr)
	if err != nil {
		t.Fatal(err)
	}
	dial := func(context.Context, string) (net.Conn, error) { return socket, nil }
	conn, err := transport.NewTCPOver(dial, transport.Settings{}).Dial(t.Context(), s.addr, frame.HelloBody{})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, step := range []struct {
		kind frame.Kind
		pace uint32
		want uint64
	}{
		{frame.Append, 5000, 5000 << 10},
		{frame.Sync, 0, 5000 << 10}, // Only reads and appends say anything of the pace.
		{frame.Read, 8 << 20, 8 << 30},
		{frame.Append, 0, math.MaxUint64},
	} {
		paces <- step.pace
		done := make(chan error, 1)
		if err := conn.Submit(&transport.Call{Request: frame.Request{Kind: step.kind}, Done: func(c *transport.Call) { done <- c.Err }}); err != nil {
			t.Fatal(err)
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if got := pacingRate(t, socket); got != step.want {
			t.Errorf("after the reply to %v with pace %d, the socket may send %d bytes a second, want %d", step.kind, step.pace, got, step.want)
		}
	}
}

// pacingRate returns the kernel's limit for a TCP connection, in bytes a second.
func pacingRate(t *testing.T, c net.Conn) (rate uint64) {
	raw, err := c.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	controlErr := raw.Control(func(fd uintptr) { rate, err = unix.GetsockoptUint64(int(fd), unix.SOL_SOCKET, unix.SO_MAX_PACING_RATE) })
	if controlErr != nil || err != nil {
		t.Fatal(controlErr, err)
	}
	return rate
}
