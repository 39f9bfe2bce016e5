package membudget

import (
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
)

const (
	// A process's budget is the memory that it may use divided by memoryDivisor, and at most maxBytes.
	// It is small because the ranks of a job, often eight, have one control group, and Go's
	// heap grows to twice what is in use.
	memoryDivisor = 32
	maxBytes      = 1 << 30
)

// Budget is an amount of memory that its users borrow. The zero value has none.
type Budget struct{ free atomic.Int64 }

// Process returns the budget of this process.
var Process = sync.OnceValue(func() *Budget {
	b := &Budget{}
	b.Add(sizeFor(os.DirFS("/")))
	return b
})

func sizeFor(root fs.FS) int64 {
	return min(MachineMemory(root)/memoryDivisor, GroupLimit(root)/memoryDivisor, maxBytes)
}

// Free returns how many bytes can be taken now.
func (b *Budget) Free() int64 { return b.free.Load() }

// Take borrows some bytes if they are free, and reports whether they were.
func (b *Budget) Take(bytes int64) bool {
	for free := b.Free(); free >= bytes; free = b.Free() {
		if b.free.CompareAndSwap(free, free-bytes) {
			return true
		}
	}
	return false
}

// Add gives bytes to the budget, usually those that were taken before.
func (b *Budget) Add(bytes int64) { b.free.Add(bytes) }
