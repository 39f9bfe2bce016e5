package rdma_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/internal/network/rdma"
	"strake/internal/network/rdma/flow"
)

// connect returns both ends of a connection, and the TCP connection of the second.
func connect(t testing.TB) (a, b *rdma.Conn, below net.Conn) {
	client, server := hosts(t)
	near, far := tcpPair(t)
	var group errgroup.Group
	group.Go(func() (err error) {
		b, _, err = server.Answer(rdma.Link{Messages: far, TCP: far}, 0)
		return err
	})
	a, _, err := client.Offer(rdma.Link{Messages: near, TCP: near}, "server", false)
	must(t, errors.Join(err, group.Wait()))
	t.Cleanup(func() { a.Close(); b.Close() })
	return a, b, far
}

func tcpPair(t testing.TB) (near, far net.Conn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer l.Close()
	near, err = net.Dial("tcp", l.Addr().String())
	must(t, err)
	far, err = l.Accept()
	must(t, err)
	t.Cleanup(func() { near.Close(); far.Close() })
	return near, far
}

func random(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

func TestWhatWasWrittenBeforeCloseArrives(t *testing.T) {
	a, b, _ := connect(t)
	data := random(3<<20 + 5)
	go func() {
		a.Write(data)
		a.Close()
	}()
	if got, err := io.ReadAll(b); err != nil || !bytes.Equal(got, data) {
		t.Fatalf("%d of %d bytes arrived: %v", len(got), len(data), err)
	}
	if _, err := b.Write(data); !errors.Is(err, syscall.EPIPE) {
		t.Errorf("a write after the peer has closed: %v", err)
	}
}

func TestAReceiverThatStopsReadingBlocksOnlyItsSender(t *testing.T) {
	a, b, _ := connect(t)
	data, sent := random(4<<20), 0
	for {
		n, err := a.TryWritev([][]byte{data[sent:]})
		if sent += n; err == syscall.EAGAIN {
			break
		}
		must(t, err)
	}
	if sent > flow.Slots*flow.SlotSize {
		t.Fatalf("%d bytes were taken", sent)
	}
	go b.Write(data) // the other direction needs a's credit updates
	got := make([]byte, len(data))
	if _, err := io.ReadFull(a, got); err != nil || !bytes.Equal(got, data) {
		t.Fatalf("the other direction: %v", err)
	}
	a.SetWriteDeadline(time.Now().Add(time.Millisecond))
	n, err := a.Write(data[sent:])
	if sent += n; !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("a write without credits: %v", err)
	}
	a.SetWriteDeadline(time.Time{})
	go a.Write(data[sent:])
	if _, err := io.ReadFull(b, got); err != nil || !bytes.Equal(got, data) {
		t.Fatalf("after it continued: %v", err)
	}
}

func TestTheEndOfTCPEndsTheConnection(t *testing.T) {
	a, _, below := connect(t)
	below.(*net.TCPConn).SetLinger(0) // as when the process is killed
	below.Close()
	if _, err := a.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("read: %v", err)
	}
}

func TestCloseWakesReadsAndWrites(t *testing.T) {
	a, _, _ := connect(t)
	ended := make(chan error)
	go func() { _, err := a.Read(make([]byte, 1)); ended <- err }()
	go func() { _, err := a.Write(make([]byte, 4<<20)); ended <- err }()
	a.Close()
	for range 2 {
		if err := <-ended; !errors.Is(err, net.ErrClosed) {
			t.Error(err)
		}
	}
}
