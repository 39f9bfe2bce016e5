package main

import (
	"strings"
	"testing"
)

func mustRules(t *testing.T, off string) rules {
	t.Helper()
	r, err := rulesWithout(off)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// A seed violates a guarantee when its rules are disabled, and none with all rules.
func TestEachRulePreventsAHistory(t *testing.T) {
	for _, c := range []struct {
		off  string
		seed uint64
		want string
	}{
		{"failover", 157, "progress"},
		{"stuck", 1, "progress"},
		{"devices", 6, "fits"},
		{"reclaiming", 3, "fits"},
		{"width", firstCrowdSeed + 3, "ample"},
	} {
		t.Run(c.off, func(t *testing.T) {
			if v := check(scenarioOf(c.seed), mustRules(t, c.off)); v == nil || v.guarantee != c.want {
				t.Errorf("got %v, want a violation of %s", v, c.want)
			}
			if v := check(scenarioOf(c.seed), mustRules(t, "")); v != nil {
				t.Errorf("with all rules: %v", v)
			}
		})
	}
}

// Two collectors once kept each other's writes waiting with the segments that they returned unused.
func TestWritesFailInAnUnevenCellThatIsTooSmall(t *testing.T) {
	s := scenarioOf(203)
	if s.fits() {
		t.Fatal("the seed no longer makes a cell that is too small")
	}
	if v := check(s, mustRules(t, "")); v != nil {
		t.Error(v)
	}
}

func TestAnUnknownRuleIsRejected(t *testing.T) {
	if _, err := rulesWithout("reserve,nosuch"); err == nil || !strings.Contains(err.Error(), `"nosuch"`) {
		t.Fatalf("got %v, want an error that names the rule", err)
	}
}
