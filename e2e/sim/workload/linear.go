package workload

import (
	"context"
	"time"

	linear "strake/e2e/history"
	"strake/e2e/sim/oracle"
	"strake/internal/layout"
)

// Some seeds have clients that take turns on single blocks: each takes the volume
// over, reads and writes durably, and loses it to another. Their history must be
// linearizable.

// linearScratch is the first of the blocks that clients write to confirm their lease.
const linearScratch = 32

// Compete reads or writes one block, and takes the volume over first if necessary.
func (x *Script) Compete() {
	at := x.o.Rand.IntN(2)
	x.o.Ops++
	h := &x.open[at]
	if h.v != nil && h.v.Err() != nil {
		*h = handle{}
	}
	if h.v == nil {
		v, err := x.Client.Cell.OpenWriter(Names[at], x.o.Chance(400))
		if err != nil {
			x.Sleep(20*time.Millisecond, 300*time.Millisecond)
			return
		}
		*h = handle{v, x.o.Opened(v)}
	}
	block := layout.BlockNumber(x.o.Rand.IntN(oracle.LinearBlocks))
	if x.o.Chance(500) {
		x.readOne(h, block)
	} else {
		x.writeOne(h, block, x.o.Linear)
	}
	if x.o.Chance(150) {
		x.close(at)
		return
	}
	x.Sleep(0, 30*time.Millisecond)
}

func (h *handle) name(b layout.BlockNumber) uint64 { return oracle.BlockName(h.v.ID, b) }

// readOne reads a block; the read counts when a durable write after it proves that
// the lease was still held.
func (x *Script) readOne(h *handle, b layout.BlockNumber) {
	op := x.o.Linear.Read(x.Client.Number, h.name(b))
	r := x.o.Volume(h.v.ID).BeginRead(h.v, h.w, b, 1)
	data := make([]byte, layout.BlockSize)
	err := h.v.Read(data, b)
	got, _ := oracle.VersionOf(data, x.o.Volume(h.v.ID).Stamp, b)
	r.End(data, err)
	if err != nil {
		return
	}
	x.writeOne(h, layout.BlockNumber(linearScratch+x.Client.Number), nil)
	if x.last == nil {
		op.Done(got)
		x.o.Rare("a linearizable read")
	}
}

// writeOne writes a block durably, waits for it, and stores the result in x.last.
func (x *Script) writeOne(h *handle, b layout.BlockNumber, log *linear.Log) {
	his := x.o.Volume(h.v.ID)
	from, number := his.Submit(h.w, b, 1, false)
	data := make([]byte, layout.BlockSize)
	x.o.Fill(data, his.Stamp, b, uint64(number))
	var op *linear.Op
	if log != nil {
		op = log.Write(x.Client.Number, h.name(b), uint64(number))
	}
	w := h.w
	done := make(chan struct{})
	refused := h.v.Write(b, data, true, func(err error) {
		his.AnsweredWrite(w, from, 1, true, err)
		x.last = err
		close(done)
	})
	if refused != nil {
		his.Withdraw(w, from, 1)
		x.last = refused
	} else {
		_ = x.Client.Cell.Wait(context.Background(), done) // the context never ends
	}
	if op != nil && x.last == nil {
		op.Done(0)
		x.o.Rare("a linearizable write")
	} else if op != nil && refused != nil {
		op.Refused()
	}
}
