package govern

import (
	"testing"
	"time"

	"strake/internal/layout"
)

func TestFullWidthIsPromisedOnlyAfterASteadyMinuteWithRoom(t *testing.T) {
	c, now := New(), start
	for second := range 300 {
		now = now.Add(time.Second)
		servers := 3
		if second%50 == 0 && second <= 200 {
			servers = 2
		}
		c.SawHealthy(now, volume.Tier, servers)
		if full, small := c.Repacking(now, LimitsOf(volume, tierOf(500, 500, 500), nil), 4*mib); full != (second > 260) || small != mib/8 {
			t.Fatalf("after %d s: full width %t, small shards below %d bytes", second, full, small)
		}
	}
	if full, small := c.Repacking(now, LimitsOf(volume, tierOf(10, 10, 10), nil), layout.DefaultShardLength); full || small != 0 {
		t.Errorf("in a full cell: full width %t, small shards below %d bytes", full, small)
	}
}
