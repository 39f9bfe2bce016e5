package retention

import (
	"fmt"
	"testing"
	"time"
)

func TestAYearlyRuleKeepsTheLastArchiveOfEachYear(t *testing.T) {
	var list []time.Time
	for month := range 40 {
		list = append(list, time.Date(2024, time.Month(1+month), 1, 0, 0, 0, 0, time.UTC))
	}
	expired := Expired(Rule{Snapshots: 1, Calendar: Calendar{4: 3}}, list, func(at time.Time) (time.Time, bool) { return at, false })
	var kept []string
	for _, at := range list {
		if len(expired) > 0 && at.Equal(expired[0]) {
			expired = expired[1:]
		} else {
			kept = append(kept, at.Format("2006-01"))
		}
	}
	if got := fmt.Sprint(kept); got != "[2025-12 2026-12 2027-04]" {
		t.Errorf("kept %s", got)
	}
}

func TestOnSchedule(t *testing.T) {
	noon := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		name  string
		taken time.Time
		every time.Duration
		want  bool
	}{
		{"auto-20260101-120000", noon.Add(59 * time.Minute), time.Hour, true},
		{"auto-20260101-120001", noon.Add(2 * time.Second), 1500 * time.Millisecond, true},
		{"auto-20260101-120005", noon.Add(5 * time.Second), time.Hour, false},
		{"auto-20260101-130000", noon, time.Hour, false},
		{"auto-20200101-000000", noon, time.Hour, false},
		{"auto-20260101-120000", noon, 0, false},
		{"monday", noon, time.Hour, false},
	} {
		if _, got := OnSchedule(c.name, c.taken, c.every); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
