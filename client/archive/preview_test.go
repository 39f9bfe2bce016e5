package archive

import (
	"testing"
	"time"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
)

func TestEffectCountsOnlyWhatTheChangeDeletes(t *testing.T) {
	now := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	var snapshots []client.SnapshotInfo
	for at := now.Add(-3 * time.Hour); !at.After(now); at = at.Add(time.Hour) {
		snapshots = append(snapshots, client.SnapshotInfo{ID: uint64(len(snapshots) + 1), Name: "v@" + layout.ScheduledSnapshot(at), CreatedAt: at})
	}
	policy := func(hours time.Duration, keep, archives int) client.Policy {
		return client.Policy{Every: hours * time.Hour, Keep: keep, KeepArchives: archives, URL: "s3://bucket/"}
	}
	expires := func(archives int) client.PolicyStore { return client.PolicyStore{Expired: archives} }
	old, down := policy(1, 4, 48), client.PolicyStore{Err: errs.Unavailable}
	for name, c := range map[string]struct {
		old, new            client.Policy
		store               client.PolicyStore
		snapshots, archives int
	}{
		"another period":          {old, policy(24, 4, 48), expires(1), 0, 0},
		"a limit is omitted":      {old, policy(24, 4, 0), expires(42), 0, 42},
		"a limit is not reached":  {old, policy(1, 4, 45), expires(0), 0, 0},
		"fewer snapshots":         {old, policy(1, 1, 48), expires(1), 3, 0},
		"after a removal":         {client.Policy{}, policy(1, 2, 0), expires(43), 2, 43},
		"a new one snapshots now": {client.Policy{}, policy(24, 4, 45), expires(1), 1, 1},
		"the same, store down":    {old, old, down, 0, 0},
		"lower, store down":       {old, policy(1, 4, 47), down, 0, -1},
		"a failing store is gone": {policy(1, 1, 0), client.Policy{Every: time.Hour, Keep: 1}, client.PolicyStore{}, 3, 0},
	} {
		if e := effectOf(c.old, c.new, snapshots, c.store, now); e.Snapshots != c.snapshots || e.Archives != c.archives {
			t.Errorf("%s: got %+v, want %d snapshots and %d archives", name, e, c.snapshots, c.archives)
		}
	}
}
