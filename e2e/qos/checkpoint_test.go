package qos

import (
	"testing"
	"time"

	"strake/internal/skiptest"
)

// The times are fake. The run without enforcement shows that the scene is hard enough.
func TestInferenceIsProtectedFromTheStartOfACellsFirstCheckpoint(t *testing.T) {
	skiptest.Long(t, "it moves several gigabytes")
	const objectiveMs = 3
	for _, unenforced := range []bool{true, false} {
		s := scene{servers: 3, drive: fastFlash, seed: 1, objective: objectiveMs * time.Millisecond, unenforced: unenforced}
		p := s.play(t, oneCheckpoint)[0]
		worst := max(p99(p.firstSecond[0]), p99(p.firstSecond[1]))
		t.Logf("unenforced %v: p99 is %.1f ms in the first second, and the checkpoint gets %.0f MiB/s", unenforced, worst, p.rate())
		if missed := worst > objectiveMs; missed != unenforced {
			t.Errorf("want more than %d ms only without enforcement", objectiveMs)
		}
		// The lowest rates would give 8 MiB/s.
		if p.rate() < 12 {
			t.Error("want at least 12 MiB/s")
		}
	}
}
