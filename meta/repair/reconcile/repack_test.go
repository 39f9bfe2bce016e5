package reconcile

import (
	"testing"

	"strake/meta/state"
)

func TestAVolumeThatStaysRepackableIsCleanedEverMoreRarely(t *testing.T) {
	w := newWorld(t, DefaultLimits(), 2)
	w.halfEmpty("full", 3*1024)
	repackable := false
	w.planner.Repackable = func(*state.View, *state.Volume) bool { return repackable }
	w.plans(60)
	if len(w.cleaned) != 0 {
		t.Fatalf("cleaned %+v with nothing to repack", w.cleaned)
	}
	repackable = true
	w.plans(600)
	if len(w.cleaned) != 4 {
		t.Errorf("cleaned %d times in ten minutes, want at once and after 1, 3 and 7 minutes", len(w.cleaned))
	}
}
