package workload

import (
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
func (x *Script) Compete() bool {
	at := x.o.Rand.IntN(2)
	x.o.Ops++
	h := &x.open[at]
	if h.v != nil && h.v.Err() != nil {
		*h = handle{}
	}
	if h.v == nil {
		v, err := x.Client.Cell.OpenWriter(x.Fiber, Names[at], x.o.Chance(400))
		if x.dead() {
			return false
		}
		if err != nil {
			return x.Sleep(20*time.Millisecond, 300*time.Millisecond)
		}
		*h = handle{v, x.o.Opened(v)}
	}
	block := layout.BlockNumber(x.o.Rand.IntN(oracle.LinearBlocks))
	ok := false
	if x.o.Chance(500) {
		ok = x.readOne(h, block)
	} else {
		ok = x.writeOne(h, block, x.o.Linear)
	}
	if !ok {
		return false
	}
	if x.o.Chance(150) {
		return x.close(at)
	}
	return x.Sleep(0, 30*time.Millisecond)
}

func (h *handle) name(b layout.BlockNumber) uint64 { return oracle.BlockName(h.v.ID, b) }

// readOne reads a block; the read counts when a durable write after it proves that
// the lease was still held.
func (x *Script) readOne(h *handle, b layout.BlockNumber) bool {
	op := x.o.Linear.Read(x.Client.Number, h.name(b))
	r := x.o.Volume(h.v.ID).BeginRead(h.v, h.w, b, 1)
	data := make([]byte, layout.BlockSize)
	err := h.v.Read(x.Fiber, data, b)
	if x.dead() {
		return false
	}
	got, _ := oracle.VersionOf(data, x.o.Volume(h.v.ID).Stamp, b)
	r.End(data, err)
	if err != nil {
		return true
	}
	if !x.writeOne(h, layout.BlockNumber(linearScratch+x.Client.Number), nil) {
		return false
	}
	if x.last == nil {
		op.Done(got)
		x.o.Rare("a linearizable read")
	}
	return true
}

// writeOne writes a block durably and waits for it; what came of it is in last.
func (x *Script) writeOne(h *handle, b layout.BlockNumber, log *linear.Log) bool {
	his := x.o.Volume(h.v.ID)
	from, number := his.Submit(h.w, b, 1, false)
	data := make([]byte, layout.BlockSize)
	oracle.Fill(data, his.Stamp, b, uint64(number))
	var op *linear.Op
	if log != nil {
		op = log.Write(x.Client.Number, h.name(b), uint64(number))
	}
	w := h.w
	var refused error
	alive := x.Fiber.Wait(func(done func()) {
		refused = h.v.Write(b, data, true, func(err error) {
			his.AnsweredWrite(w, from, 1, true, err)
			x.last = err
			done()
		})
		if refused != nil {
			his.Withdraw(w, from, 1)
			x.last = refused
			done()
		}
	})
	if !alive || x.dead() {
		return false
	}
	if op != nil && x.last == nil {
		op.Done(0)
		x.o.Rare("a linearizable write")
	} else if op != nil && refused != nil {
		op.Refused()
	}
	return true
}
