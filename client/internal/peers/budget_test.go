package peers

import (
	"testing"
	"time"
)

// A stream that is not aligned with the stripes sends a small request beside each large one.
func TestSmallRequestsDoNotPayForLargeHedges(t *testing.T) {
	const unit, k = 1 << 20, 4
	p, now := NewHealth(), time.Unix(1, 0)
	hedged := 0
	for read := 1; read <= 1000; read++ {
		p.Earn(4096)
		p.Earn(unit)
		if granted := p.MayHedge(unit, Verdict{}, now); granted {
			p.Spend(k, unit)
			hedged += k
		}
		if hedged < k || hedged > k+read/25 {
			t.Fatalf("hedges fetched %d MiB beside the first %d MiB", hedged, read)
		}
	}
	if hedged < 25 {
		t.Errorf("hedges fetched only %d MiB", hedged)
	}
}

func TestReadsThatAreLateTogetherShareTheBudget(t *testing.T) {
	p, now := NewHealth(), time.Unix(1, 0)
	first := p.MayHedge(1<<20, Verdict{}, now)
	second := p.MayHedge(1<<20, Verdict{}, now)
	small := p.MayHedge(4096, Verdict{}, now)
	if !first || second || !small {
		t.Errorf("granted: the first large hedge %v, the second %v, a small one %v", first, second, small)
	}
}

func TestTrialsGetRarerWhileAllRequestsWait(t *testing.T) {
	var empty hedgeBudget
	began, trials := time.Now(), 0
	for waited := time.Duration(0); waited < 10*time.Second; waited += time.Millisecond {
		if empty.trial(waited, began.Add(waited)) {
			trials++
		}
	}
	if trials != 9 {
		t.Errorf("a stall of 10 s allowed %d trials, want 9", trials)
	}
}
