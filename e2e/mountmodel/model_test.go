package main

import (
	"strings"
	"testing"

	"strake/files/coherence"
)

func TestNoDelayViolatesAGuarantee(t *testing.T) {
	for _, s := range scenes() {
		for seed := uint64(1); seed <= 30; seed++ {
			if o := (history{scene: s, seed: seed}).run(); o.violation != "" {
				t.Errorf("-scene %s -first %d violates %s", s.name, seed, o.violation)
			}
		}
	}
}

// witnesses has a history for each rule that needs it. Any change of the product's timing changes
// the histories, so the seed is only where the search begins.
var witnesses = map[coherence.Rule]struct {
	scene string
	seed  uint64
}{
	coherence.UncachedNames:         {"rotation", 1},
	coherence.VerifiedPath:          {"rotation", 2},
	coherence.NoticedChanges:        {"status", 1},
	coherence.OpenAhead:             {"rotation", 2},
	coherence.RecalledLookup:        {"directories", 1},
	coherence.DirectoryAlias:        {"directories", 1},
	coherence.OneNodeDatabase:       {"database", 2},
	coherence.LeasedNames:           {"leases", 1},
	coherence.RecalledLease:         {"leases", 1},
	coherence.FreshTerm:             {"leases", 1},
	coherence.RevokedFirst:          {"leases", 1},
	coherence.OvertakenGrant:        {"leases", 1},
	coherence.GuardedChange:         {"leases", 1},
	coherence.CurrentGrant:          {"leases", 1},
	coherence.BoundedLease:          {"leases", 1},
	coherence.FreshAttributes:       {"opens", 49},
	coherence.FreshPages:            {"opens", 170},
	coherence.ExactSize:             {"log", 12},
	coherence.RefreshOnLock:         {"locks", 1},
	coherence.RefreshOnOpen:         {"opens", 161},
	coherence.RefreshSoon:           {"watcher", 1},
	coherence.GrowthByRefresh:       {"growth", 69},
	coherence.RaiseBeforeTruncation: {"truncation", 101},
	coherence.WriteThroughPages:     {"slots", 22},
	coherence.OvertakenPages:        {"slots", 45},
	coherence.GuardedWrite:          {"slots", 22},
	coherence.AppendAtEnd:           {"log", 1},
	coherence.DirectAppend:          {"log", 3},
	coherence.WholeAppend:           {"log", 1},
	coherence.OrderedPieces:         {"log", 1},
	coherence.OrderedWriteBack:      {"slots", 5},
	coherence.MergedWriteBack:       {"slots", 1},
	coherence.WriteBackOnUnlock:     {"locks", 1},
	coherence.DrainedQueue:          {"locks", 47},
}

func TestEachRulePreventsAHistory(t *testing.T) {
	const searched = 3000
	for _, rule := range coherence.Rules() {
		t.Run(string(rule), func(t *testing.T) {
			witness := witnesses[rule]
			chosen, _, err := choose(witness.scene, string(rule))
			if err != nil {
				t.Fatal(err)
			}
			for seed := witness.seed; seed < witness.seed+searched; seed++ {
				without := history{scene: chosen[0], seed: seed, without: rule}.run()
				if without.violation == "" {
					continue
				}
				t.Logf("seed %d violates %.100s", seed, without.violation)
				if with := (history{scene: chosen[0], seed: seed}).run(); with.violation != "" {
					t.Errorf("with all rules, it violates %s", with.violation)
				}
				return
			}
			t.Errorf("none of %d histories needs the rule", searched)
		})
	}
}

func TestASeedAlwaysMakesTheSameHistory(t *testing.T) {
	for i, s := range scenes() {
		var first, second strings.Builder
		history{scene: s, seed: uint64(i), log: &first}.run()
		history{scene: s, seed: uint64(i), log: &second}.run()
		if first.Len() == 0 || first.String() != second.String() {
			t.Errorf("two runs of the scene %s differ", s.name)
		}
	}
}

func TestAnUnknownSceneOrRuleIsRejected(t *testing.T) {
	for _, names := range [][2]string{{"nosuch", ""}, {"", "nosuch"}} {
		if _, _, err := choose(names[0], names[1]); err == nil || !strings.Contains(err.Error(), `"nosuch"`) {
			t.Errorf("%q: got %v, want an error with the name", names, err)
		}
	}
}
