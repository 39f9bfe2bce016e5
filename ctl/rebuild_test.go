package ctl

import (
	"encoding/json"
	"fmt"
	"math"
	"testing"

	"strake/client"
)

// TestTheETAIsWhatIsLeftAtTheRateOfLately: the loss of one server of seven gives a rate,
// and the shards of a second have no place, so they stay to be looked at.
func TestTheETAIsWhatIsLeftAtTheRateOfLately(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newUpkeepCell(t, 6)
		c.filled("v", 8<<20)
		status := func() (r client.RebuildInfo) {
			out, _, _ := run("rebuild", "status", "--cell", c.address, "-o", "json")
			must(t, json.Unmarshal([]byte(out), &r))
			return r
		}
		c.join()
		c.down(0)
		c.whole("after one server", 1)
		c.down(2)
		var r client.RebuildInfo
		c.eventually("shards have no place", func() string {
			if r = status(); r.Homeless > 0 && r.LostBytes > 0 {
				return ""
			}
			return fmt.Sprintf("%+v", r)
		})
		if r.BytesPerSecond == 0 {
			t.Fatalf("the rebuild that has just ended left no rate: %+v", r)
		}
		if want := math.Ceil(float64(r.LostBytes) / float64(r.BytesPerSecond)); float64(r.ETASeconds) != want {
			t.Errorf("%+v, want an ETA of %v s", r, want)
		}
	})
}
