package cache

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// A flow that has the disk to itself keeps up to aloneBytes of reads there, which is enough for an array of drives.
	aloneBytes = 16 << 20
	// For sharedFor after another flow's read, it keeps only sharedBytes, which one drive reads in under a millisecond.
	sharedBytes = 2 << 20
	sharedFor   = time.Second
	// leastReadCharge is the least that a read counts for, which bounds the number of small ones.
	leastReadCharge = 32 << 10
)

// flow is one tenant's reads in one class.
type flow struct {
	partition uint64 // Key.Cell
	class     string
}

// turns keeps each flow's backlog in front of the disk instead of in its queue, where other flows would wait
// behind it (C4). The zero value is ready for use.
type turns struct {
	mu          sync.Mutex     // guards all below, and the users of each line
	lines       map[flow]*line // of the flows that have reads, and of the latest
	latest      flow
	sharedUntil time.Time
}

// line holds one flow's reads.
type line struct {
	atDisk *semaphore.Weighted
	users  int // the reads that wait or are at the disk
}

// turn is a read's permission to use the disk.
type turn struct {
	flow   flow
	line   *line
	charge int64
}

// take waits until a read of some bytes may go to the disk. Unless it fails, release must follow.
func (t *turns) take(ctx context.Context, f flow, bytes int) (turn, error) {
	own := t.join(f, bytes)
	err := own.line.atDisk.Acquire(ctx, own.charge)
	if err != nil {
		t.leave(own)
	}
	return own, err
}

func (t *turns) release(own turn) {
	own.line.atDisk.Release(own.charge)
	t.leave(own)
}

func (t *turns) join(f flow, bytes int) turn {
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.lines == nil {
		t.lines, t.latest = map[flow]*line{}, f
	}
	if former := t.latest; former != f {
		t.latest, t.sharedUntil = f, now.Add(sharedFor)
		t.dropIfUnused(former)
	}
	if t.lines[f] == nil {
		t.lines[f] = &line{atDisk: semaphore.NewWeighted(aloneBytes)}
	}
	own := turn{flow: f, line: t.lines[f], charge: int64(max(bytes, leastReadCharge))}
	own.line.users++
	if now.Before(t.sharedUntil) {
		own.charge *= aloneBytes / sharedBytes
	}
	return own
}

func (t *turns) leave(own turn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	own.line.users--
	t.dropIfUnused(own.flow)
}

// dropIfUnused forgets an idle flow. It keeps the latest, so that a lone reader allocates nothing. mu is held.
func (t *turns) dropIfUnused(f flow) {
	if l := t.lines[f]; l != nil && l.users == 0 && f != t.latest {
		delete(t.lines, f)
	}
}
