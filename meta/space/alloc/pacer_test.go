package alloc

import (
	"testing"
	"time"

	"strake/internal/layout"
)

func TestATenantGainsWhatAllItsPacedVolumesDo(t *testing.T) {
	var p pacer
	now, excess := time.Unix(1, 0), map[layout.VolumeID]uint64{1: 1, 2: 50000, 3: 1}
	wantGain := func(tenant string, id layout.VolumeID, want uint64) {
		t.Helper()
		now = now.Add(paceInterval)
		wait, growth := p.admit(now, tenant, id, func(id layout.VolumeID) uint64 { return excess[id] })
		if wait != 0 || growth != want {
			t.Errorf("with %v, volume %d waits %v and %s has gained %d, want %d", excess, id, wait, tenant, growth, want)
		}
	}
	wantGain("a", 1, 0)
	wantGain("a", 2, 0) // It has brought its segments along.
	wantGain("b", 3, 0)

	excess[1], excess[2] = 11, 50020
	wantGain("a", 1, 30)
	wantGain("b", 3, 0)

	excess[1], excess[2] = 0, 100
	wantGain("a", 2, 0)
	excess[2] = 105 // What was merged is no credit.
	wantGain("a", 2, 5)
}
