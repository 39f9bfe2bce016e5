package ctl

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"strake/client"
)

func TestScrubStatusTellsProgressOfRunningCyclesOnly(t *testing.T) {
	last := time.Date(2026, 3, 1, 12, 0, 0, 0, time.Local)
	for want, d := range map[string]client.ScrubInfo{
		"1 2 idle - - 2026-03-01 12:00:00 2026-03-08 12:00:00 0 0": {Shards: 4, TotalShards: 4, FinishedAt: last, NextAt: last.AddDate(0, 0, 7)},
		"1 2 idle - - - on demand 0 0":                             {},
		"1 2 starting - - - - 0 0":                                 {Running: true},
		"1 2 running (deep) 1/4 shards, " + sizeText(1) + " of " + sizeText(4) + " 1m30s - after this one 0 0": {Running: true, Deep: true, Queued: true, Shards: 1, TotalShards: 4, Bytes: 1, TotalBytes: 4, ETASeconds: 90},
		"1 2 failed - - - - 0 3":    {Failed: true, Skipped: 3},
		"1 - no answer - - - - - -": {Error: "refused"},
	} {
		var out strings.Builder
		d.Server, d.Device = 1, 2
		scrubText(&out, []client.ScrubInfo{d})
		if got := strings.Join(strings.Fields(strings.Split(out.String(), "\n")[1]), " "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestScrubStatusWarnsOnlyOfFindingsThatStand(t *testing.T) {
	var out strings.Builder
	scrubText(&out, []client.ScrubInfo{{Device: 4, Findings: []client.ScrubFinding{{Segment: 1, Device: 5}, {Segment: 2, Device: 4, Outcome: "repaired"}}}})
	for _, want := range []string{"\n! shard 1/0 on device 5", "\nrepaired: shard 2/0 on device 4"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in:\n%s", want, &out)
		}
	}
}

func TestScrubStartTellsWhereACycleBegins(t *testing.T) {
	var out strings.Builder
	scrubStartText(&out, []client.ScrubInfo{{}, {}, {Queued: true}, {Device: 7, Failed: true}, {Server: 4, Error: "refused"}})
	for _, want := range []string{"started on 2 devices", "already running on 1 device", "device 7 has failed", "server 4 did not answer"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in:\n%s", want, &out)
		}
	}
}

// TestTheRemedyForWrongParityLeavesNoOldShard follows what a deep scrub's finding advises,
// without the day's wait for a removed volume.
func TestTheRemedyForWrongParityLeavesNoOldShard(t *testing.T) {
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
}
