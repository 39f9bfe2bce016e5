package oracle

import "strake/internal/layout"

// P4: once a shard has answered a fence, it accepts nothing from an older epoch, even after a crash. No later
// write of an older epoch can therefore become readable. Every read checks that none does.

// Fenced records that a shard answered a fence.
func (o *Oracle) Fenced(key layout.ShardKey, e layout.Epoch) { o.fences[key] = max(o.fences[key], e) }

// Accepted checks that a shard which accepted an append or a sync was not fenced
// against it.
func (o *Oracle) Accepted(what string, key layout.ShardKey, e layout.Epoch) {
	if f := o.fences[key]; e < f {
		o.Fail("P4: shard %v took %s of epoch %d, though it had answered a fence at epoch %d", key, what, e, f)
	}
}
