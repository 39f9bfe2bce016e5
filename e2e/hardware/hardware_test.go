package hardware

import (
	"errors"
	"io"
	"math"
	"net"
	"os"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"strake/internal/network/memnet"
	"strake/internal/vfs/memfs"
)

const transferBytes = 4_000_000

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func pair(t *testing.T, from, to *Host) (sender, receiver net.Conn) {
	l, err := to.Listen(t.Context(), "127.0.0.1:0")
	must(t, err)
	sender, err = from.Dial(t.Context(), l.Addr().String())
	must(t, err)
	receiver, err = l.Accept()
	must(t, err)
	return sender, receiver
}

// connect sends transferBytes from one host to another, and returns the function that receives them.
func connect(t *testing.T, from, to *Host) func() {
	sender, receiver := pair(t, from, to)
	_, err := sender.Write(make([]byte, transferBytes))
	must(t, err)
	return func() {
		if _, err := io.ReadFull(receiver, make([]byte, transferBytes)); err != nil {
			t.Error(err)
		}
	}
}

// expectDuration runs functions at the same time, and compares the fake time that they take.
func expectDuration(t *testing.T, what string, want time.Duration, work ...func()) {
	var all sync.WaitGroup
	began := time.Now()
	for _, f := range work {
		all.Go(f)
	}
	all.Wait()
	if took := time.Since(began); math.Abs(float64(took)/float64(want)-1) > 0.02 {
		t.Errorf("%s took %v, want %v", what, took, want)
	}
}

func TestTheSlowestPartOfAPathLimitsItsConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewSwitch(memnet.New(), 2*GB)
		slow, a, b := s.AddHost(GB), s.AddHost(10*GB), s.AddHost(10*GB)
		expectDuration(t, "two connections between fast hosts", 2*time.Millisecond, connect(t, a, b), connect(t, a, b))
		expectDuration(t, "sharing a sender's link", 8*time.Millisecond, connect(t, slow, a), connect(t, slow, b))
		expectDuration(t, "sharing a receiver's link", 8*time.Millisecond, connect(t, a, slow), connect(t, b, slow))
		expectDuration(t, "using both directions", 4*time.Millisecond, connect(t, a, slow), connect(t, slow, a))
		if slow.Sent() != 3*transferBytes || slow.Received() != 3*transferBytes {
			t.Errorf("%d bytes were counted as sent and %d as received", slow.Sent(), slow.Received())
		}
	})
}

func TestADriveQueuesTransfersAndOverlapsLatencies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewDrive(memfs.New(memfs.Options{}), DriveModel{Read: 2 * GB, Write: GB, Latency: time.Millisecond})
		must(t, d.MkdirAll("shards"))
		f, err := d.Create("shards/1")
		must(t, err)
		must(t, f.Truncate(transferBytes))
		read := func() { _, _ = f.ReadDirect(make([]byte, transferBytes), 0) }
		write := func() { _, _ = f.WriteDirect(make([]byte, transferBytes), 0, false) }
		expectDuration(t, "two reads and a write", 9*time.Millisecond, read, read, write)
	})
}

func TestFlashMakesReadsWaitForBufferedWritesAndForDiscards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms, size = time.Millisecond, 4 * flashPage
		d := NewDrive(memfs.New(memfs.Options{}), DriveModel{Flash: FlashModel{Dies: 2, Read: ms, Program: 10 * ms, Buffer: size / 2, Discard: 10 * size}})
		must(t, d.MkdirAll("shards"))
		written, err := d.Create("shards/1")
		must(t, err)
		other, err := d.Create("shards/2")
		must(t, err)
		read := func() { _, _ = other.ReadDirect(make([]byte, flashPage), 0) }

		expectDuration(t, "writing twice the buffer", 10*ms, func() { _, _ = written.WriteDirect(make([]byte, size), 0, false) })
		expectDuration(t, "a read after that", 11*ms, read)
		must(t, d.Remove("shards/1"))
		expectDuration(t, "a read while the removed file is open", ms, read)
		must(t, written.Truncate(size/4))
		expectDuration(t, "a read after most of it is cut off", 76*ms, read)
		must(t, written.Close())
		expectDuration(t, "a read after it is closed", 26*ms, read)
	})
}

func TestADeadlineEndsAReadFromAFrozenHostAndLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewSwitch(memnet.New(), GB)
		from, to := s.AddHost(GB), s.AddHost(GB)
		sender, receiver := pair(t, from, to)
		from.Freeze(time.Minute)
		_, err := io.WriteString(sender, "reply")
		must(t, err)
		must(t, sender.Close())
		time.AfterFunc(time.Second, func() { _ = receiver.SetReadDeadline(time.Now()) })
		expectDuration(t, "a read until its deadline", time.Second, func() { _, err = receiver.Read(make([]byte, 100)) })
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("the read returned %v", err)
		}
		must(t, receiver.SetReadDeadline(time.Time{}))
		var got []byte
		expectDuration(t, "the next reads", 59*time.Second, func() { got, err = io.ReadAll(iotest.OneByteReader(receiver)) })
		if string(got) != "reply" || err != nil {
			t.Errorf("the next reads returned %q, %v", got, err)
		}
	})
}
