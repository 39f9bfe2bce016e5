package flow

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"strake/internal/errs"
)

// end is a process and its adapter. The adapter reads a send buffer only when it transmits, and writes a
// receive buffer before the process knows, so a buffer that is reused too early corrupts the stream.
type end struct {
	*State
	t      *testing.T
	peer   *end
	memory []byte

	sendQueue    []Send // not transmitted yet
	receiveQueue []int
	acknowledged int    // transmitted sends that the process has not polled
	arrived      []Send // received messages that it has not polled

	wrote, read, messages int
}

// stream is what each end writes, from any position. Its period divides no buffer size.
var stream = func() []byte {
	period := make([]byte, 65521)
	_, _ = rand.NewChaCha8([32]byte{}).Read(period)
	return bytes.Repeat(period, 2+Slots*SlotSize/len(period))
}()

func streamAt(position, n int) []byte { return stream[position%65521:][:n] }

func connect(t *testing.T) (a, b *end) {
	a, b = &end{State: New(), t: t, memory: make([]byte, Bytes)}, &end{State: New(), t: t, memory: make([]byte, Bytes)}
	a.peer, b.peer = b, a
	a.post()
	b.post()
	return a, b
}

func (e *end) post() {
	work := e.Work()
	e.receiveQueue, e.sendQueue = append(e.receiveQueue, work.Receives...), append(e.sendQueue, work.Sends...)
	if sends, receives := len(e.sendQueue)+e.acknowledged, len(e.receiveQueue)+len(e.arrived); sends > Sends || receives > Receives {
		e.t.Fatalf("the queues overflow: %d sends, %d receives", sends, receives)
	}
}

// write lets other events happen while the data is being copied.
func (e *end) write(n int, meanwhile func()) int {
	room := e.Room()
	n = copy(e.memory[room.Offset:][:room.Length], streamAt(e.wrote, n))
	meanwhile()
	e.Commit(n)
	e.wrote += n
	e.post()
	return n
}

func (e *end) take(n int, meanwhile func()) (got int) {
	spans := e.Unread(nil)
	meanwhile()
	for _, s := range spans {
		m := min(n-got, s.Length)
		if !bytes.Equal(e.memory[s.Offset:][:m], streamAt(e.read+got, m)) {
			e.t.Fatalf("wrong data after byte %d", e.read+got)
		}
		got += m
	}
	e.Consume(got)
	e.read += got
	e.post()
	return got
}

func (e *end) transmit(n int) {
	for ; n > 0 && len(e.sendQueue) > 0; n-- {
		m, to := e.sendQueue[0], e.peer
		if len(to.receiveQueue) == 0 {
			e.t.Fatal("a message found no receive buffer")
		}
		copy(to.memory[to.receiveQueue[0]:][:SlotSize], e.memory[m.Data.Offset:][:m.Data.Length])
		e.sendQueue, to.receiveQueue, to.arrived = e.sendQueue[1:], to.receiveQueue[1:], append(to.arrived, m)
		e.acknowledged++
		e.messages++
	}
}

func (e *end) poll(sends, receives int) {
	sends = min(sends, e.acknowledged)
	e.Sent(sends)
	for e.acknowledged -= sends; receives > 0 && len(e.arrived) > 0; receives-- {
		if err := e.Received(e.arrived[0].Data.Length, e.arrived[0].Credits); err != nil {
			e.t.Fatal(err)
		}
		e.arrived = e.arrived[1:]
	}
	e.post()
}

func nothing() {}

// settle runs both ends without faults until nothing happens any more.
func settle(a, b *end) {
	for before := -1; before != a.messages+b.messages+a.read+b.read; {
		before = a.messages + b.messages + a.read + b.read
		for _, e := range []*end{a, b, a, b} {
			e.transmit(Sends)
			e.poll(Sends, Receives)
			e.take(Bytes, nothing)
		}
	}
}

// Each seed changes, every few steps, which activities are stalled: a reader that stops, a process that is
// stopped, a link that is down, send completions that come long after the peer's answer.
func TestSeededFaults(t *testing.T) {
	for seed := range uint64(200) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			a, b := connect(t)
			size := func() int { return 1 + r.IntN([]int{64, 64, 64, 2 * SlotSize, 12 * SlotSize}[r.IntN(5)]) }
			var all, running []func()
			for _, e := range []*end{a, b} {
				meanwhile := func() { e.peer.transmit(r.IntN(2)); e.poll(r.IntN(2), r.IntN(2)) }
				all = append(all, func() { e.write(size(), nothing) }, func() { e.take(size(), nothing) },
					func() { e.write(size(), meanwhile) }, func() { e.take(size(), meanwhile) },
					func() { e.transmit(r.IntN(Sends)) }, func() { e.poll(r.IntN(Sends), 0) }, func() { e.poll(0, r.IntN(Receives)) })
			}
			for range 12 {
				running = slices.DeleteFunc(slices.Clone(all), func(func()) bool { return r.IntN(3) == 0 })
				for range 20 * len(running) {
					running[r.IntN(len(running))]()
				}
			}
			settle(a, b)
			for _, e := range []*end{a, b} {
				if e.peer.read != e.wrote || !e.Flushed() || e.credits <= Slots-Batch {
					t.Fatalf("%d of %d bytes arrived, and %d credits are left", e.peer.read, e.wrote, e.credits)
				}
			}
		})
	}
}

func TestAStoppedProcessTakesAWindowOfDataAndAllUpdates(t *testing.T) {
	a, b := connect(t)
	for b.write(1, nothing) > 0 {
	}
	b.transmit(Sends) // and b stops
	a.poll(Sends, Receives)
	for a.take(1, nothing) > 0 {
		a.transmit(Sends)
		a.poll(Sends, Receives)
	}
	for a.write(SlotSize, nothing) > 0 {
		a.transmit(Sends)
		a.poll(Sends, Receives)
	}
	if a.wrote != Slots*SlotSize || len(b.arrived) != Receives {
		t.Errorf("%d bytes were sent, in %d messages", a.wrote, len(b.arrived))
	}
	if settle(a, b); b.read != a.wrote || a.Room().Length == 0 {
		t.Errorf("after it continued, %d bytes arrived, and there is room for %d", b.read, a.Room().Length)
	}
}

func TestAPeerThatBreaksTheProtocolIsRefused(t *testing.T) {
	for name, receive := range map[string]func(*State) error{
		"a long message":   func(s *State) error { return s.Received(SlotSize+1, 0) },
		"too many credits": func(s *State) error { s.Commit(1); return s.Received(0, 2) },
		"data without a credit": func(s *State) (err error) {
			for range Slots + 1 {
				err = s.Received(1, 0)
			}
			return err
		},
	} {
		if err := receive(New()); !errors.Is(err, errs.Corrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
