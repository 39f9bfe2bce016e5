package inprocess

import (
	"testing"
	"time"

	"strake/client"
)

// A writer returns its spare segments with its lease. Their records stay until the last shard is deleted.
func TestATagIsSharedWhileUnusedSegmentsAreBeingDeleted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := start(t, Options{}), t.Context()
		cell, v := volume(t, c, 64*mib, 4, 2)
		write(t, v, pattern(1, mib), 0)
		flush(t, v)
		time.Sleep(time.Second) // The spares arrive.
		c.Chunkds[0].Kill()
		closed(t, v)
		time.Sleep(time.Second) // The other servers delete their shards.
		succeeds(t, errOf(cell.CreateTenant(ctx, "other", client.TenantChange{})), errOf(cell.CreateTags(ctx, "v@t")))
		succeeds(t, errOf(cell.ShareTag(ctx, "v@t", "other")))
	})
}
