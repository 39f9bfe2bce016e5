package oracle

import "strake/internal/layout"

// P4: once a fence was answered, the shard takes nothing of an older epoch, through
// any crash; so nothing of an older epoch can become readable. (That nothing does
// is told by every read.)

// Fenced notes that a shard answered a fence.
func (o *Oracle) Fenced(key layout.ShardKey, e layout.Epoch) { o.fences[key] = max(o.fences[key], e) }

// Accepted checks that a shard which accepted an append or a sync was not fenced
// against it.
func (o *Oracle) Accepted(what string, key layout.ShardKey, e layout.Epoch) {
	if f := o.fences[key]; e < f {
		o.Fail("P4: shard %v took %s of epoch %d, though it had answered a fence at epoch %d", key, what, e, f)
	}
}
