package main

import (
	"strings"
	"testing"
)

func newModel(t *testing.T, kinds, off string) *model {
	t.Helper()
	r, err := rulesWithout(off)
	if err != nil {
		t.Fatal(err)
	}
	m := &model{rules: r, k: 2, m: 1, kinds: kinds, writers: 3, restarts: 2}
	if err := m.validate(); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestTheRulesKeepTheGuarantees(t *testing.T) {
	small := newModel(t, "N", "")
	small.writers, small.restarts = 2, 0
	if r := small.search(1_000_000); !r.complete {
		t.Errorf("one narrow stripe: %s", describe(r, false))
	}
	for _, kinds := range []string{"FF", "FN", "DF", "NFN"} {
		if r := newModel(t, kinds, "").walk(300, 1); r.violation != nil {
			t.Errorf("%s: %s", kinds, describe(r, true))
		}
	}
}

func TestDisablingARuleViolatesAGuarantee(t *testing.T) {
	for _, c := range []struct{ off, kinds, want string }{
		{"gapcut", "FF", "P2"},
		{"joint", "FF", "P1"},
		{"discardpart", "DF", "P1"},
		{"raftepoch", "NN", "P2"},
		{"kfenced", "DF", "P1"},
		{"torn", "FF", "availability"},
		{"create", "FF", "availability"},
		{"tailcopy", "FF", "P1"},
		{"retain", "FF", "P1"},
	} {
		t.Run(c.off, func(t *testing.T) {
			m := newModel(t, c.kinds, c.off)
			r := m.walk(2000, 1)
			if r.violation == nil || r.violation.guarantee != c.want {
				t.Fatalf("got %s, want a violation of %s", describe(r, true), c.want)
			}
			if v, _ := m.run(r.history); v == nil {
				t.Errorf("the history does not reproduce it: %s", describe(r, true))
			}
		})
	}
}

func TestSearchReturnsAHistoryThatReproduces(t *testing.T) {
	m := newModel(t, "D", "discardpart")
	r := m.search(100_000)
	if v, performed := m.run(r.history); v == nil || len(performed) != len(r.history) {
		t.Fatalf("got %s, want a history that ends in a violation", describe(r, false))
	}
}

func TestAnUnknownRuleIsRejected(t *testing.T) {
	if _, err := rulesWithout("gapcut,nosuch"); err == nil || !strings.Contains(err.Error(), `"nosuch"`) {
		t.Fatalf("got %v, want an error that names the rule", err)
	}
}
