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
		p.Sent(1, 4096, false)
		p.Sent(1, unit, false)
		if granted, _, _ := p.MayHedge(1, unit, now, now); granted {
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
	first, _, _ := p.MayHedge(1, 1<<20, now, now)
	second, _, _ := p.MayHedge(1, 1<<20, now, now)
	small, _, _ := p.MayHedge(1, 4096, now, now)
	if !first || second || !small {
		t.Errorf("granted: the first large hedge %v, the second %v, a small one %v", first, second, small)
	}
}
