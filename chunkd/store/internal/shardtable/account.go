package shardtable

import (
	"strake/internal/errs"
	"strake/internal/layout"
)

// account is the table's account at one moment.
type account struct {
	Charged, Stored int64
	Removed         int64 // bytes of stored units that were taken out, ever
	Shards          int
}

// Free is what is free for new shards, the reserve included, when the disk said so
// much between two moments. It is never more than there is: what was written in
// between is still counted as promised, and what was deleted as not yet gone.
func (before account) Free(disk uint64, now account) int64 {
	return int64(disk) - (now.Charged - before.Stored) - (now.Removed - before.Removed)
}

// Account reads the account.
func (t *Table) Account() account {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.sums()
}

// sums is account with mu held.
func (t *Table) sums() account {
	return account{Charged: t.Charged, Stored: t.Stored, Removed: t.removed, Shards: len(t.slots)}
}

// Reserve charges n bytes, or refuses with NoSpace unless kept bytes stay free. diskFree is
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

// Unreserve undoes reserve.
func (t *Table) Unreserve(n int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.Charged -= n
}
