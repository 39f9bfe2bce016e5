package device

import (
	"strake/internal/layout"
	"strake/internal/vfs"
)

// Queue is the device's scheduler for what the store does by itself: it writes
// the log and the index and moves units, in pieces between which others get their
// turns. (A large unit's turns are its Append's.) Safe for concurrent use.
//
// The store asks for a turn while it is in shards, for which work that was given a
// turn may wait: no turn may be waited for without bound.
type Queue interface {
	// Piece is how many bytes one turn should write at most.
	Piece() int
	// Turn runs work, which writes n bytes to the device, on the caller's goroutine
	// when its turn has come, or when that has taken too long.
	Turn(n int, work func())
}

// Unqueued is the Queue of a store that has none.
type Unqueued struct{}

func (Unqueued) Piece() int           { return MaxRun }
func (Unqueued) Turn(_ int, w func()) { w() }

// WriteInTurns writes p past the page cache, each piece in its turn.
func WriteInTurns(q Queue, file vfs.File, p []byte, at int64) (err error) {
	for len(p) > 0 && err == nil {
		n := min(len(p), max(layout.BlockSize, q.Piece()&^(layout.BlockSize-1)))
		q.Turn(n, func() { _, err = file.WriteDirect(p[:n], at, false) })
		p, at = p[n:], at+int64(n)
	}
	return err
}

// LeastBatch is how many bytes are worth a sync of their own, however short pieces are.
const LeastBatch = 32 << 10

// maxBatch is how much the index may write now before it is synced.
func maxBatch(q Queue) int64 { return int64(min(MaxRun, max(LeastBatch, q.Piece()))) }

// MaxRun is the most bytes that are written in one call.
const MaxRun = 1 << 20
