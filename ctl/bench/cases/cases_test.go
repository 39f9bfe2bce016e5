package cases

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"strake/internal/errs"
)

// TestOverlappingPatternsChooseACaseOnce: run twice, it would stand twice under one name.
func TestOverlappingPatternsChooseACaseOnce(t *testing.T) {
	for _, names := range []string{"all,limping-*,gap-*,ceiling-*", "*"} {
		once, err := NewPlan(names)
		if err != nil {
			t.Fatal(err)
		}
		again, err := NewPlan(names + ",randread-*,degraded-*,limping-shuffle,gap-kill,ceiling-*," + names)
		if err != nil || !reflect.DeepEqual(again, once) {
			t.Errorf("%s and what it holds: %+v, %v,\nwant %+v", names, again, err, once)
		}
	}
}

func TestCasesAreChosenByPattern(t *testing.T) {
	for _, c := range []struct {
		names                              string
		healthy, degraded, loose, computes int
	}{
		{"all", 13, 13, 0, 4}, {"seqread-4m", 1, 0, 0, 0}, {"randread-*,degraded-randread-*", 3, 3, 0, 0},
		{"ceiling-*", 0, 0, 13, 4}, {"degraded-hotstart", 0, 1, 0, 0}, {"ceiling-seqread-4m,shuffle", 1, 0, 1, 0},
	} {
		p, err := NewPlan(c.names)
		if err != nil || len(p.Healthy) != c.healthy || len(p.Degraded) != c.degraded || len(p.Loose) != c.loose || len(p.Compute) != c.computes {
			t.Errorf("%s: %d healthy, %d degraded, %d loose, %d computed: %v", c.names, len(p.Healthy), len(p.Degraded), len(p.Loose), len(p.Compute), err)
		}
	}
	for _, bad := range []string{"", "no-such", "[", "seqread-4m,"} {
		if _, err := NewPlan(bad); err == nil {
			t.Errorf("%q is taken", bad)
		}
	}
}

// TestAMatrixHoldsWhatWasAskedForAndEachVictimAlone, the idle aggressor first.
func TestAMatrixHoldsWhatWasAskedForAndEachVictimAlone(t *testing.T) {
	m, err := NewMatrix("inference-*:scrub, training-1m-qd8:random-writes")
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{Alone, "random-writes", Scrubbing}; !slices.Equal(m.Aggressors, want) {
		t.Errorf("aggressors %v, want %v", m.Aggressors, want)
	}
	if n := len(m.Victims[Alone]); n != 3 {
		t.Errorf("%d victims run alone, want 3", n)
	}
	if v := namesOf(m.Victims[Scrubbing]); !slices.Equal(v, []string{"inference-4k-qd1", "inference-64k-qd4"}) {
		t.Errorf("beside scrub run %v", v)
	}
	all, err := NewMatrix("")
	if err != nil || len(all.Aggressors) != len(Aggressors()) {
		t.Errorf("all: %v, %v", all.Aggressors, err)
	}
	if _, err := NewMatrix("inference-*:scrub,nobody:*"); errs.KindOf(err) != errs.InvalidArgument || !strings.Contains(err.Error(), "nobody") {
		t.Errorf("%v, want the pattern refused that matches nothing", err)
	}
}

func TestTheCrowdRunsOnlyIfItIsNamed(t *testing.T) {
	for pattern, victims := range map[string]int{"*:*": 0, "*:training-*": 0, "*:training-crowd": 3, "inference-2m:training-crowd": 1} {
		m, err := NewMatrix(pattern)
		if got := len(m.Victims["training-crowd"]); err != nil || got != victims || len(m.Victims[Alone]) > 3 {
			t.Errorf("%s: the crowd has %d victims, want %d; %d run alone (%v)", pattern, got, victims, len(m.Victims[Alone]), err)
		}
	}
}
