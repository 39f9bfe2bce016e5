package cellcmd

import (
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/internal/layout"
	"strake/internal/version"
)

func TestARebalanceWithNothingToMoveTellsNoRate(t *testing.T) {
	var text strings.Builder
	rebalanceText(&text, &client.RebalanceInfo{Running: true, SpreadPermille: 3, GoalPermille: 50, BytesPerSecond: 1 << 20})
	if out := text.String(); strings.Contains(out, "/s") || !strings.Contains(out, "the target is at most 5 %") {
		t.Error(out)
	}
}

func TestAnOldLeaderDoesNotPassForAFinalizedUpgrade(t *testing.T) {
	for _, level := range []version.Level{version.Newest - 1, version.Newest} {
		var text strings.Builder
		finalization{PreviousLevel: uint32(level), FormatLevel: uint32(level)}.print(&text)
		if strings.Contains(text.String(), "runs an earlier release") != (level < version.Newest) {
			t.Errorf("at level %d, it says %q", level, &text)
		}
	}
}

func TestThereIsNothingToDoOnlyWhenNothingIsLeft(t *testing.T) {
	for want, r := range map[string]client.RebuildInfo{
		"nothing to do":            {},
		"held up by open segments": {HeldUpBy: "open segments"},
		"blocked, see below":       {Lacking: 18},
		"not known yet":            {MovingShards: 1}, // an empty one
	} {
		if got := etaText(&r); got != want {
			t.Errorf("%+v: got %q, want %q", r, got, want)
		}
	}
}

func TestScrubStatusTellsProgressOfRunningCyclesOnly(t *testing.T) {
	last := time.Date(2026, 3, 1, 12, 0, 0, 0, time.Local)
	for want, d := range map[string]client.ScrubInfo{
		"1 2 idle - - 2026-03-01 12:00:00 2026-03-08 12:00:00 0 0": {Shards: 4, TotalShards: 4, FinishedAt: last, NextAt: last.AddDate(0, 0, 7)},
		"1 2 idle - - - on demand 0 0":                             {},
		"1 2 starting - - - - 0 0":                                 {Running: true},
		"1 2 running (deep) 1/4 shards, " + layout.SizeText(1) + " of " + layout.SizeText(4) + " 1m30s - after this one 0 0": {Running: true, Deep: true, Queued: true, Shards: 1, TotalShards: 4, Bytes: 1, TotalBytes: 4, ETASeconds: 90},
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

func TestTheStatesOfServerAndDeviceHaveHeadingsOfTheirOwn(t *testing.T) {
	var out strings.Builder
	serverTable(&out, []client.ServerInfo{{ID: 1}})
	if !strings.Contains(out.String(), "STATE  DEVICE  DEVICE STATE") {
		t.Error(out.String())
	}
}
