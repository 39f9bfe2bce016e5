package workload

import (
	"math/rand/v2"
	"time"
)

// Op is one operation of a workload.
type Op struct {
	Number  uint64 // from 1, without gaps
	Block   uint64 // the first block
	Count   uint64 // number of blocks, at least 1
	Discard bool   // false means a write
}

// Plan determines the operations that a writer performs. The same plan always produces the same operations.
type Plan struct {
	Volume string
	Seed   uint64
	First  uint64 // number of its first operation
	Blocks uint64 // size of the volume in blocks
	Most   uint64 // maximum blocks in one operation, at least 1

	Every time.Duration // minimum time between two operations; 0 means no delay

	// FlushEach follows every operation with a flush, as a database's log does. The client then sends small
	// writes as durable appends, and no Sync follows them.
	FlushEach bool

	// Ordinary omits the CRC at the end of each block. With that CRC, all blocks have the same CRC32C.
	Ordinary bool
}

// Ops returns a function that yields the plan's operations in order.
func (p Plan) Ops() func() Op {
	random := rand.New(rand.NewPCG(p.Seed, p.First))
	next := p.First
	return func() Op {
		count := uint64(1)
		if random.IntN(2) == 0 { // half of them small, the others of all sizes
			count = 1 + random.Uint64N(p.Most)
		}
		op := Op{Number: next, Count: count, Discard: random.IntN(16) == 0}
		op.Block = random.Uint64N(p.Blocks - count + 1)
		next++
		return op
	}
}
