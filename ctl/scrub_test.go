package ctl

import (
	"strings"
	"testing"
	"time"

	"strake/client"
)

func TestScrubStatusTellsProgressOfRunningCyclesOnly(t *testing.T) {
	last := time.Date(2026, 3, 1, 12, 0, 0, 0, time.Local)
	for want, d := range map[string]client.ScrubInfo{
		"1 2 idle - - 2026-03-01 12:00:00 2026-03-08 12:00:00 0 0": {Shards: 4, TotalShards: 4, FinishedAt: last, NextAt: last.AddDate(0, 0, 7)},
		"1 2 idle - - - when asked 0 0":                            {},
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

func TestScrubStartTellsWhereACycleBegins(t *testing.T) {
	var out strings.Builder
	scrubStartText(&out, []client.ScrubInfo{{}, {}, {Queued: true}, {Device: 7, Failed: true}, {Server: 4, Error: "refused"}})
	for _, want := range []string{"begins on 2 devices", "on 1 device a cycle runs already", "device 7 has failed", "server 4 did not answer"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in:\n%s", want, &out)
		}
	}
}
