package network

import (
	"errors"
	"io"
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"strake/internal/skiptest"
)

func loopbackPair(t *testing.T) (dialed, accepted net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	dialed, err = net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dialed.Close() })
	accepted, err = l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { accepted.Close() })
	return dialed, accepted
}

func TestTheSenderSeesALimitAndItsEnd(t *testing.T) {
	sender, receiver := loopbackPair(t)
	if err := receiver.(*net.TCPConn).SetReadBuffer(200 << 10); err != nil { // The kernel's tuning would depend on timing.
		t.Fatal(err)
	}
	window, peer := NewReceiveWindow(receiver), NewReceiveWindow(sender)
	if !window.CanLimit() {
		skiptest.Unsupported(t, skiptest.Kernel, "it is not known to limit windows safely")
	}
	// transfer returns the window that the sender has after many messages.
	transfer := func(limit uint32) (announced uint32) {
		message := make([]byte, 16<<10)
		for range 256 {
			window.Limit(limit, len(message))
			_, sendErr := sender.Write(message)
			_, receiveErr := io.ReadFull(receiver, message)
			if err := errors.Join(sendErr, receiveErr); err != nil {
				t.Fatal(err)
			}
		}
		peer.control(func(fd int) {
			info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
			if err != nil {
				t.Fatal(err)
			}
			announced = info.Snd_wnd
		})
		return announced
	}
	const limit = 48 << 10
	if before := transfer(0); before <= limit {
		skiptest.Unsupported(t, skiptest.Kernel, "the window is only %d bytes without a limit", before)
	}
	if got := transfer(limit); got > limit {
		t.Errorf("the window is %d bytes, want at most %d", got, limit)
	}
	if got := transfer(0); got <= limit {
		t.Errorf("the window is still %d bytes after the limit has ended", got)
	}
}

func TestAWindowCarriesItsRateAndIsNeverTiny(t *testing.T) {
	conn, _ := loopbackPair(t)
	window := NewReceiveWindow(conn)
	if got := window.SizeFor(1e9, 1e6); got <= 1e6 {
		t.Errorf("%d bytes for 1 GB/s do not cover the round trip and a queue of 1 ms", got)
	}
	if got := window.SizeFor(1, 1); got < 4<<10 {
		t.Errorf("%d bytes for a trickle, want several segments", got)
	}
	if got := window.SizeFor(1<<50, 1<<50); got != maxWindow {
		t.Errorf("%d bytes for a huge rate, want %d", got, maxWindow)
	}
}
