package ctl

import (
	"encoding/json"
	"fmt"
	"sync"
	"testing"

	"strake/client"
	"strake/internal/skiptest"
	"strake/internal/vfs"
	"strake/internal/vfs/memfs"
)

// TestAServerThatJoinsIsFilledByARebalance: it gets new segments without being
// asked for, and a rebalance gives it sealed ones until fills are within 5 %.
func TestAServerThatJoinsIsFilledByARebalance(t *testing.T) {
	bubble(t, func(t *testing.T) {
		skiptest.Long(t, "a cell of eight servers is filled and rebalanced")
		var mu sync.Mutex
		disks := map[string]*memfs.FS{}
		c := startUpkeepCell(t, 6, "", func(dir string) (vfs.FS, error) {
			mu.Lock()
			defer mu.Unlock()
			if disks[dir] == nil {
				disks[dir] = memfs.New(memfs.Options{Capacity: 320 << 20})
			}
			return disks[dir], nil
		})
		rebalance := func(verb string) (r client.RebalanceInfo) {
			t.Helper()
			out, bad, code := run("rebalance", verb, "--cell", c.address, "-o", "json")
			if code != 0 {
				t.Fatalf("rebalance %s: exit %d: %s%s", verb, code, out, bad)
			}
			must(t, json.Unmarshal([]byte(out), &r))
			return r
		}
		old := c.filled("old", 96<<20)
		c.join()
		c.join()
		fresh := c.filled("fresh", 16<<20)
		// Placement is random, so these few segments may all miss one of the two.
		c.eventually("a joined server holds new segments", func() string {
			r, holding := rebalance("status"), 0
			for _, d := range r.Devices {
				if d.HeldBytes > 0 {
					holding++
				}
			}
			if len(r.Devices) < 8 || holding < 7 {
				return fmt.Sprintf("%d of %d devices hold data", holding, len(r.Devices))
			}
			return ""
		})
		c.eventually("heartbeats report the uneven devices", func() string {
			if r := rebalance("status"); r.SpreadPermille <= r.GoalPermille {
				return fmt.Sprintf("%+v", r)
			}
			return ""
		})
		before := rebalance("status")
		if before.Running || before.SpreadPermille <= before.GoalPermille {
			t.Fatalf("before: %+v", before)
		}
		rebalance("start")
		c.eventually("devices are even", func() string {
			if r := rebalance("status"); r.Running || r.SpreadPermille > r.GoalPermille {
				out, _ := json.Marshal(r)
				return string(out)
			}
			return ""
		})
		if r := rebalance("stop"); r.MovedShards == 0 || r.MovedBytes == 0 {
			t.Errorf("after: %+v", r)
		}
		c.check("old", old)
		c.check("fresh", fresh)
		if r, st := c.status(); st.SegmentsDegraded != 0 || r.Failed != 0 {
			t.Errorf("rebuild %v, status %v", r, st)
		}
	})
}
