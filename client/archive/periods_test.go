package archive_test

import (
	"strings"
	"testing"

	"strake/client/archive"
	"strake/e2e/inprocess"
)

func TestAShorterPeriodLeavesTheEarlierArchivesUntilTheyAreAdopted(t *testing.T) {
	for _, c := range [][2]string{{"v", "v"}, {"*", "*"}, {"v", "*"}} {
		t.Run(c[0]+" then "+c[1], func(t *testing.T) {
			withPolicies(t, func(w *world) {
				w.write("v", "data")
				w.set(w.policy(c[0], 3))
				w.periods(2)
				before, faster := w.archives("v"), w.policy(c[1], 3)
				faster.Every = period / 4
				w.set(faster)
				if c[0] != c[1] {
					w.must(w.cell.RemovePolicy(w.Context(), c[0]))
				}
				w.periods(2)
				w.wantKept(before)
				faster.Adopt = true
				w.set(faster)
				if left := w.archives("v"); len(without(before, left)) != len(before) {
					w.Errorf("after the adoption, the store has %v", left)
				}
			})
		})
	}
}

func TestAShorterPeriodThatReachesAsFarBackKeepsNothingApart(t *testing.T) {
	withPolicies(t, func(w *world) {
		w.write("v", "data")
		w.set(w.policy("v", 3))
		faster := w.policy("v", 6)
		faster.Every, faster.Keep = period/2, 2
		w.set(faster)
		if p, err := w.cell.Policy(w.Context(), "v"); err != nil || p.KeepsEarlier {
			w.Errorf("got %+v, %v", p, err)
		}
	})
}

func TestAPolicyThatIsNotRestoredBecauseOfItsStoreSaysSo(t *testing.T) {
	withPolicies(t, func(w *world) {
		w.write("v", "data")
		w.set(w.policy("v", 5))
		w.newCell(inprocess.Options{})
		w.must(w.store.RestoreAll(w.Context(), w.cell, "", archive.RestoreOptions{}, func(archive.Result, error) {}))
		r, err := w.store.RestoreSettings(w.Context(), w.cell, "", "s3://missing/new")
		if got := strings.Join(r.Warnings, "; "); err != nil || len(r.FailedPolicies) != 1 || !strings.Contains(got, "no such bucket") {
			w.Errorf("got %+v, %v", r, err)
		}
	})
}
