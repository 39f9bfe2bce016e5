package volumecmd

import (
	"bytes"
	"strings"
	"testing"

	"strake/client"
)

// TestWhatWasNeverCountedIsNotToldAsNothing: before a volume's first map root nobody
// knows what of it is live, nor what it shares with the snapshot that it began as.
func TestWhatWasNeverCountedIsNotToldAsNothing(t *testing.T) {
	v := client.VolumeInfo{Name: "w", Size: 1 << 30, K: 4, M: 2, State: "idle", Origin: "v@one", StoredBytes: 1 << 20, ReservedBytes: 1 << 20}
	var uncounted, counted bytes.Buffer
	volumeTable(&uncounted, []client.VolumeInfo{v}, false)
	volumePairs(&uncounted, v)
	flattenText(&uncounted, v, true)
	flattenText(&uncounted, client.VolumeInfo{Name: "w", Origin: "v@one", Flattening: true}, false)
	if out := uncounted.String(); strings.Contains(out, "0 B") || !strings.Contains(out, "v@one") {
		t.Errorf("without a root:\n%s", out)
	}
	v.MapRoot = 1
	volumeTable(&counted, []client.VolumeInfo{v}, false)
	volumePairs(&counted, v)
	if out := counted.String(); strings.Count(out, "0 B") != 4 { // live, in both; garbage; shared
		t.Errorf("with a root:\n%s", out)
	}
}

func TestANarrowGeometryThatNobodyAskedForIsExplained(t *testing.T) {
	for _, one := range []struct {
		k           int
		given, want bool
	}{{2, false, true}, {2, true, false}, {4, false, false}} {
		var out bytes.Buffer
		created(&out, client.VolumeInfo{Name: "v", K: one.k, M: 2}, one.given)
		if strings.Contains(out.String(), "4+2 needs 6 chunk servers") != one.want {
			t.Errorf("%+v:\n%s", one, &out)
		}
	}
}

func TestTheListShowsLimitsOnlyIfAVolumeHasOne(t *testing.T) {
	list := []client.VolumeInfo{{Name: "free"}, {Name: "slow", Limit: client.Rate{Bytes: 200 << 20, Ops: 5000}}}
	var without, with bytes.Buffer
	volumeTable(&without, list[:1], false)
	volumeTable(&with, list, false)
	if strings.Contains(without.String(), "LIMIT") {
		t.Errorf("without a limit:\n%s", &without)
	}
	if out := with.String(); !strings.Contains(out, "LIMIT") || !strings.Contains(out, limitText(list[1])) {
		t.Errorf("with a limit:\n%s", out)
	}
}
