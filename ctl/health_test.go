package ctl

import (
	"fmt"
	"log/slog"
	"testing"

	"strake/internal/layout"
)

func TestEveryReaderLearnsWhichVolumeIsAtRisk(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newUpkeepCell(t, 3)
		c.says("volume create fragile --size 4MiB --k 2 --m 1", 0)
		c.says("volume create sturdy --size 4MiB --k 1 --m 2", 0)
		c.says("volume create idle/empty --size 4MiB", 0)
		c.imported("fragile", 1)
		c.imported("sturdy", 2)
		c.says("snapshot create fragile@s", 0)
		c.says("volume clone fragile@s lab/copy", 0)
		c.says("status --tenant default", 0, "! 0: 0 degraded")
		c.down(0)
		c.comesToSay("status", 2, "no redundancy left, in volumes fragile, lab/copy\n")
		c.says("volume ls", 0, "at-risk", "degraded", "healthy")
		c.says("volume show sturdy", 0, "degraded")
		c.says("explain volume lab/copy", 0, "no redundancy left", "!all their shards")
		c.says("status --tenant lab", 2, "no redundancy left, in volume lab/copy\n", "!0 at risk", "!fragile", "!sturdy")
		c.says("status --tenant idle", 1, "only its data", "0 at risk", "!copy")
	})
}

func TestReplacingTheOnlyDriveOfAServerEndsHealthy(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newUpkeepCell(t, 3)
		c.says("volume create v --size 4MiB", 0)
		content, seg := c.imported("v", 1)
		old := seg.Placements[0]
		i := c.at(layout.ServerID(old.Server))
		c.says(fmt.Sprint("device replace --yes --at-risk ", old.Device), 0)
		c.down(i)
		c.comesToSay("status", 2, "1 down")
		c.dirs[i] = t.TempDir()
		must(t, c.up(i, slog.New(slog.DiscardHandler)))
		remove := fmt.Sprintf("server rm %d --yes", old.Server)
		c.comesToSay("status", 0, "3 up, 0 down", remove)
		c.says(remove, 0)
		c.check("v", content)
	})
}
