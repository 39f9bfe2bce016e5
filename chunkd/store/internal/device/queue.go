package device

import (
	"strake/internal/layout"
	"strake/internal/vfs"
)

// Queue is the device's scheduler for the store's own writes: log, index and moves. They are split into pieces
// so that other requests can interleave. Large units use Append.Turns instead. Safe for concurrent use.
//
// The wait for a dispatch slot must have a timeout. The store waits while it holds shards, and a
// request that already has a slot may be waiting for one of those shards.
type Queue interface {
	// Piece returns the most bytes to write in one dispatch slot.
	Piece() int
	// Turn waits for a dispatch slot or the timeout. In either case it then runs work, which writes
	// n bytes, on the caller's goroutine.
	Turn(n int, work func())
}

// Unqueued is the Queue of a store that has none.
type Unqueued struct{}

func (Unqueued) Piece() int           { return MaxRun }
func (Unqueued) Turn(_ int, w func()) { w() }

// modelledFS is a file system whose timing comes from a model, as in e2e/hardware.
type modelledFS interface {
	TakesTime(path string) bool
}

// IndexQueue returns the queue for the index's writes. That is q, except on a modelled drive where index
// writes take no time. Pebble holds a mutex while it changes its log, so a wait for a dispatch slot would
// stop fake time there.
func IndexQueue(fsys vfs.FS, q Queue) Queue {
	if model, ok := fsys.(modelledFS); ok && !model.TakesTime(IndexDir) {
		return Unqueued{}
	}
	return q
}

// WriteInTurns writes p with direct I/O, one piece per dispatch slot.
func WriteInTurns(q Queue, file vfs.File, p []byte, at int64) (err error) {
	for len(p) > 0 && err == nil {
		n := min(len(p), max(layout.BlockSize, q.Piece()&^(layout.BlockSize-1)))
		q.Turn(n, func() { _, err = file.WriteDirect(p[:n], at, false) })
		p, at = p[n:], at+int64(n)
	}
	return err
}

// LeastBatch is the fewest bytes that justify a separate sync, however small Queue.Piece is.
const LeastBatch = 32 << 10

// maxBatch is how much the index may write now before it is synced.
func maxBatch(q Queue) int64 { return int64(min(MaxRun, max(LeastBatch, q.Piece()))) }

// MaxRun is the most bytes that are written in one call.
const MaxRun = 1 << 20
