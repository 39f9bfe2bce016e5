package cache

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// A flow that has the disk to itself may have up to exclusiveBytes of reads in flight, which is enough
	// for an array of drives.
	exclusiveBytes = 16 << 20
	// For sharedFor after another flow's read, the limit is only sharedBytes, which one drive reads in
	// under a millisecond.
	sharedBytes = 2 << 20
	sharedFor   = time.Second
	// minReadCharge is the minimum cost of a read, which bounds the number of small reads.
	minReadCharge = 32 << 10
)

// flow is one tenant's reads in one class.
type flow struct {
	partition uint64 // Key.Cell
	class     string
}

// limiter holds each flow's backlog in the agent rather than in the disk's queue, where other flows would wait
// behind it (C4 in doc.go). The zero value is ready for use.
type limiter struct {
	mu          sync.Mutex          // guards all below, and the users of each flowQueue
	flowQueues  map[flow]*flowQueue // for the flows that have reads, and for the most recent flow
	latest      flow
	sharedUntil time.Time
	lastRead    time.Time           // of any flow
	spare       *semaphore.Weighted // for the reads of takeSpare
}

// flowQueue holds one flow's reads.
type flowQueue struct {
	atDisk *semaphore.Weighted
	users  int // the reads that wait or are at the disk
}

// diskSlot is a read's permission to use the disk.
type diskSlot struct {
	flow      flow
	flowQueue *flowQueue
	charge    int64
}

// take waits until a read of the given size may go to the disk. Unless it fails, release must follow.
func (t *limiter) take(ctx context.Context, f flow, bytes int) (diskSlot, error) {
	own := t.join(f, bytes)
	err := own.flowQueue.atDisk.Acquire(ctx, own.charge)
	if err != nil {
		t.leave(own)
	}
	return own, err
}

func (t *limiter) release(own diskSlot) {
	own.flowQueue.atDisk.Release(own.charge)
	t.leave(own)
}

// takeSpare is take for a read that yields to all flows. It does not lower their limits, and for sharedFor after a
// read of theirs, only one such read is at the disk. Unless it fails, releaseSpare must follow.
func (t *limiter) takeSpare(ctx context.Context, bytes int) (charge int64, err error) {
	charge = int64(max(bytes, minReadCharge))
	t.mu.Lock()
	if t.spare == nil {
		t.spare = semaphore.NewWeighted(exclusiveBytes)
	}
	if time.Since(t.lastRead) < sharedFor {
		charge = exclusiveBytes
	}
	t.mu.Unlock()
	return charge, t.spare.Acquire(ctx, charge)
}

func (t *limiter) releaseSpare(charge int64) { t.spare.Release(charge) }

func (t *limiter) join(f flow, bytes int) diskSlot {
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lastRead = now
	if t.flowQueues == nil {
		t.flowQueues, t.latest = map[flow]*flowQueue{}, f
	}
	if former := t.latest; former != f {
		t.latest, t.sharedUntil = f, now.Add(sharedFor)
		t.dropIfUnused(former)
	}
	if t.flowQueues[f] == nil {
		t.flowQueues[f] = &flowQueue{atDisk: semaphore.NewWeighted(exclusiveBytes)}
	}
	own := diskSlot{flow: f, flowQueue: t.flowQueues[f], charge: int64(max(bytes, minReadCharge))}
	own.flowQueue.users++
	if now.Before(t.sharedUntil) {
		own.charge *= exclusiveBytes / sharedBytes
	}
	return own
}

func (t *limiter) leave(own diskSlot) {
	t.mu.Lock()
	defer t.mu.Unlock()
	own.flowQueue.users--
	t.dropIfUnused(own.flow)
}

// dropIfUnused forgets an idle flow. It keeps the most recent flow, so that a lone reader allocates
// nothing. mu is held.
func (t *limiter) dropIfUnused(f flow) {
	if l := t.flowQueues[f]; l != nil && l.users == 0 && f != t.latest {
		delete(t.flowQueues, f)
	}
}
