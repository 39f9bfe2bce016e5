package leasetime

import (
	"slices"
	"time"
)

// A node that has a file's write lock hands it over when another node asks for it. It first waits
// for these times.
const (
	// Save is how long the node keeps the write lease for a program that has created or truncated the file,
	// unless the program closes it. Nodes that save the same file at once therefore leave one whole
	// version.
	Save = 2 * time.Second
	// A file counts as idle after IdleAfter without a change. A file that never becomes idle is kept for
	// Stream, which is long enough to make the cost of the handover small.
	IdleAfter = 3 * time.Millisecond
	Stream    = 200 * time.Millisecond
	// The kernel may split an append into several requests, called pieces. PieceWait is how long the node
	// waits for a likely next piece. That covers the kernels on which openfile.Piece.AwaitEnd cannot wait
	// for the end of the system call.
	PieceWait = 500 * time.Millisecond
	// Pieces of more than BulkPiece bytes may continue indefinitely, so they keep the lease for at most
	// bulkTime.
	BulkPiece = 512 << 10
	bulkTime  = 750 * time.Millisecond
)

// Activity is what a node's programs have lately done to a file. H identifies an open file. The zero
// value is a file that has not been changed.
type Activity[H comparable] struct {
	// keepers are the handles that have created or truncated the file, or are evacuating it. While there is
	// one, the lease is not handed over before keptUntil.
	keepers   []H
	keptUntil time.Time
	changedAt time.Time // when the last change ended
	streaming bool      // the last change followed the one before it at once
	piece     int       // the size of the last change if it was a piece that more may follow, and otherwise 0
}

// Changed records the end of a change that arrived at the given time. piece is the length of an append
// that may continue in another call, and otherwise 0. It reports whether the lease may now be ready for a
// handover sooner than before.
func (a *Activity[H]) Changed(arrived, now time.Time, piece int) (sooner bool) {
	sooner = a.piece > 0
	a.streaming = arrived.Sub(a.changedAt) < IdleAfter
	a.changedAt, a.piece = now, piece
	return sooner
}

// Keep delays a handover of the lease for d, or until StopKeeping. asked says that another node is waiting.
// If a handle already keeps the lease from that node, only an evacuation extends the delay, so that an
// endless series of programs cannot starve the node.
func (a *Activity[H]) Keep(h H, now time.Time, d time.Duration, asked bool) {
	keptFromAnotherNode := asked && len(a.keepers) > 0
	isEvacuation := d > Save
	if !keptFromAnotherNode || isEvacuation {
		a.keptUntil = later(a.keptUntil, now.Add(d))
	}
	if !slices.Contains(a.keepers, h) {
		a.keepers = append(a.keepers, h)
	}
}

// StopKeeping undoes Keep.
func (a *Activity[H]) StopKeeping(h H) {
	a.keepers = slices.DeleteFunc(a.keepers, func(other H) bool { return other == h })
}

// MidAppend reports whether the next piece of an append that must stay whole is likely to follow.
func (a *Activity[H]) MidAppend(now time.Time) bool {
	return 0 < a.piece && a.piece <= BulkPiece && now.Sub(a.changedAt) < PieceWait
}

// ReadyAt returns the time from which the lease can go to a node that asked for it at the given time.
func (a *Activity[H]) ReadyAt(asked time.Time) (ready time.Time) {
	if len(a.keepers) > 0 {
		ready = a.keptUntil
	}
	if a.streaming {
		ready = later(ready, earlier(a.changedAt.Add(IdleAfter), asked.Add(Stream)))
	}
	switch nextPiece := a.changedAt.Add(PieceWait); {
	case a.piece > BulkPiece:
		ready = later(ready, earlier(nextPiece, asked.Add(bulkTime)))
	case a.piece > 0:
		ready = later(ready, nextPiece)
	}
	return ready
}

// HandedOver records that the node has given up the lease.
func (a *Activity[H]) HandedOver() { *a = Activity[H]{changedAt: a.changedAt} }

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
