package ctl

import "testing"

// TestStatusLeadsFromALostServerToAHealthyCell: each of six servers has a shard.
func TestStatusLeadsFromALostServerToAHealthyCell(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := lossCell(t)
		c.imported("v", 1)
		c.down(c.at(3))
		c.comesToSay("status", 1, "the rebuild is stuck", "add servers", "strake rebuild status", "!server rm")
		c.join()
		c.comesToSay("status", 1, "is down and holds no shards\n  start it again, or remove it: strake server rm 3 --yes", "!stuck")
		c.says("server rm 3 --yes", 0)
		c.comesToSay("status", 0)
	})
}
