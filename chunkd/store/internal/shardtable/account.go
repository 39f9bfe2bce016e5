package shardtable

import (
	"strake/internal/errs"
	"strake/internal/layout"
)

// account is a snapshot of the table's space totals.
type account struct {
	Charged, Stored int64
	Removed         int64 // cumulative bytes of stored units that were removed
	Shards          int
}

// Free returns the space available for new shards, including the reserve. disk is the file system's
// free space, read between the snapshots before and now. Free never overestimates: bytes written in
// between still count as reserved, and bytes deleted in between as not yet freed.
func (before account) Free(disk uint64, now account) int64 {
	return int64(disk) - (now.Charged - before.Stored) - (now.Removed - before.Removed)
}

// Account returns a snapshot of the space totals.
func (t *Table) Account() account {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.sums()
}

// sums is Account for a caller that holds mu.
func (t *Table) sums() account {
	return account{Charged: t.Charged, Stored: t.Stored, Removed: t.removed, Shards: len(t.slots)}
}

// Reserve charges n bytes, or returns NoSpace if fewer than `kept` bytes would stay free. diskFree is
// what the disk reported after before was read.
func (t *Table) Reserve(n int64, before account, diskFree, kept uint64) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if free := before.Free(diskFree, t.sums()) - int64(kept); n > free {
		return errs.New(errs.NoSpace, "", "the shard wants %s, %s are free for new shards", layout.SizeText(uint64(n)), layout.SizeText(uint64(max(0, free)))).
			WithHint("delete something, or add a device")
	}
	t.Charged += n
	return nil
}

// Unreserve undoes Reserve.
func (t *Table) Unreserve(n int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.Charged -= n
}
