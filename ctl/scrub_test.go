package ctl

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestTheRemedyForWrongParityLeavesNoOldShard replaces volumes with copies as the manual describes,
// without the day's wait for a removed volume.
func TestTheRemedyForWrongParityLeavesNoOldShard(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newUpkeepCell(t, 6)
		strake := func(line string) string { return runOK(t, line+" --cell "+c.address) }
		want := c.filled("v", 1<<20)
		strake("snapshot create v@s")
		strake("volume clone v@s clone")
		old, _ := filepath.Glob(filepath.Join(c.dirs[0], "shards", "*"))
		if list := strake("volume ls -o json"); len(old) == 0 || !strings.Contains(list, `"id"`) {
			t.Fatalf("shards %v of volumes %s: want some, and ids", old, list)
		}
		copies := map[string]string{"v": "v2", "v@s": "s2", "clone": "clone2"}
		for from, to := range copies {
			file := filepath.Join(t.TempDir(), to)
			strake("volume create " + to + " --size 1MiB")
			strake("volume export " + from + " " + file)
			strake("volume import " + to + " " + file)
		}
		strake("volume rm clone --yes --now")
		strake("volume rm v --yes --now")
		c.eventually("the old shards are gone", func() string {
			for _, path := range old {
				if _, err := os.Stat(path); err == nil {
					return path
				}
			}
			return ""
		})
		for _, name := range copies {
			c.check(name, want)
		}
	})
}

func TestACommandLogsTheWrongBlockThatItReadsAround(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newUpkeepCell(t, 6)
		c.says("volume create v --size 4MiB", 0)
		_, seg := c.imported("v", 1)
		shard, err := os.OpenFile(c.shardFile(seg, 1), os.O_WRONLY, 0)
		must(t, err)
		_, err = shard.WriteAt([]byte("damage"), 8192)
		must(t, errors.Join(err, shard.Close()))
		c.says("volume export v "+filepath.Join(t.TempDir(), "out"), 0, fmt.Sprintf("cause=stored segment=%d shard=1 offset=8192", seg.Id))
	})
}
