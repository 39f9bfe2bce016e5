package ctl

import (
	"strings"
	"testing"

	"strake/client"
	"strake/internal/layout"
)

// heldBy opens the volume v for writing in the name of an owner.
func (c *upkeepCell) heldBy(owner string) *client.Volume {
	c.t.Helper()
	cell, err := client.Dial(c.t.Context(), client.Config{Network: testNet, Addresses: c.address, Owner: owner})
	must(c.t, err)
	c.t.Cleanup(func() { cell.Close() })
	vol, err := cell.Open(c.t.Context(), "v", client.OpenOptions{Write: true})
	must(c.t, err)
	return vol
}

func TestForceIsAdvisedOnlyByVerbsThatHaveIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newUpkeepCell(t, 2)
		c.says("volume create v --size 4MiB", 0)
		c.says("snapshot create v@s", 0)
		c.heldBy("alice")
		for _, line := range []string{"volume recover v", "volume rm v --yes"} {
			c.says(line, 1, "open for writing by alice", "close it there", "!--force")
		}
		for _, line := range []string{"volume import v /dev/null", "snapshot rollback v@s --yes"} {
			c.says(line, 1, "open for writing by alice", "close it there", "strake "+line+" --force")
		}
	})
}

func TestARecoveryByHandWaitsForThatOfAChunkServer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newUpkeepCell(t, 2)
		c.says("volume create v --size 4MiB", 0)
		job := c.heldBy(layout.JobOwner("recovery", "d"))
		c.says("volume ls", 0, "a chunk server's recovery on d")
		cell, err := client.Dial(t.Context(), client.Config{Network: testNet, Addresses: c.address, Waiting: func(w client.Waiting) {
			if strings.Contains(w.Reason, "a chunk server's recovery on d is still running") {
				job.Close()
			}
		}})
		must(t, err)
		defer cell.Close()
		if r, err := cell.RecoverVolume(t.Context(), "v", client.RecoverOptions{}); err != nil || !r.Done {
			t.Errorf("got %+v and %v, want it done after the job", r, err)
		}
	})
}
