package ctl

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"strake/client"
)

func TestACellWithoutChunkServersIsNotCalledHealthy(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startWatchedCell(t)
		c.comesToSay("status", 0, "not ready", "0 B stored, room for 0 B more\n", "!healthy")
		c.says("status -o json", 0, `"health": "healthy"`)
	})
}

func TestStatusCountsTheRoomOfASharedDiskOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startWatchedCell(t, "a", "b", "c")
		c.comesToSay("status", 0, "1, 2, 3 share one file system", "0 B stored, room for", "more at 2+1", "if one server stops", "!server down", "!% full")
		var s client.CellStatus
		asked(t, c.address, &s, "status")
		if free := s.TotalBytes - s.OtherBytes; s.RoomBytes == 0 || s.RoomBytes > free/3*2 || s.OverwriteLimitBytes > free/2 {
			t.Errorf("with %d bytes free: %+v", free, s)
		}
	})
}

func TestATenantSeesItsOwnDataAndTheRoomInItsQuotas(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newUpkeepCell(t, 3)
		c.says("volume create v --size 4MiB", 0)
		c.imported("v", 1)
		c.says("tenant create lab --quota-stored 30MiB", 0)
		c.says("status --tenant default", 0, "MiB stored")
		c.says("status --tenant lab", 0, " 0 B stored, room for 20.0 MiB more at 2+1")
		c.says("tenant set lab --geometries 1+2", 0)
		c.says("status --tenant lab", 0, "room for 10.0 MiB more at 1+2")
		c.says("tenant set lab --quota-bytes 8MiB", 0)
		c.says("status --tenant lab", 0, "room for 8.0 MiB more")
	})
}

func TestACommandThatCreatesATenantInPassingSaysSo(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const created = "has created the tenant "
		c, dir := newUpkeepCell(t, 3), t.TempDir()
		must(t, os.WriteFile(filepath.Join(dir, "file"), []byte("data"), 0o644))
		c.says("volume create v --size 4MiB", 0, "!"+created)
		c.says("snapshot create v@s", 0)
		c.says("tenant create known", 0, "!"+created)
		c.says("volume create known/v --size 4MiB", 0, "!"+created)
		c.says("volume create refused/v --size 4MiB --k 8 --m 3", 1, "!"+created)
		for _, command := range []string{"volume create j/v --size 4MiB", "fs create k/v --size 4MiB", "dataset import l/d@v1 " + dir} {
			var result struct{ Warnings []string }
			asked(t, c.address, &result, strings.Fields(command)...)
			if strings.Count(strings.Join(result.Warnings, "\n"), created) != 1 {
				t.Errorf("%s has the warnings %q", command, result.Warnings)
			}
		}
		for tenant, command := range map[string]string{
			"a": "volume create a/v --size 4MiB",
			"b": "volume create v --size 4MiB --tenant b",
			"c": "volume clone v@s c/copy",
			"d": "fs create d/runs --size 4MiB",
			"e": "dataset import e/images@v1 " + dir,
		} {
			c.says(command, 0, created+tenant+",")
			c.says("volume create "+tenant+"/second --size 4MiB", 0, "!"+created)
		}
	})
}

func TestStatusSaysWhyOneDeviceGivesNoRoom(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startWatchedCell(t, "a")
		c.comesToSay("status", 0, "1 up", "room for 0 B more until the cell has a second chunk server or device")
	})
}
