package read

import (
	"slices"
	"testing"

	"strake/internal/errs"
)

func TestRetrySteps(t *testing.T) {
	const away = Unreachable | Unavailable
	for name, test := range map[string]struct {
		retry Retry
		seen  Symptoms
		want  []Step
	}{
		"no symptom":         {Retry{}, 0, []Step{GiveUp}},
		"unreachable":        {Retry{}, away, []Step{LookUp, RetryLater, RetryLater}},
		"in the background":  {Retry{NoWait: true}, away, []Step{LookUp, GiveUp}},
		"partly freed":       {Retry{}, away | NotHere, []Step{LookUp, GiveUp}},
		"a moved stripe":     {Retry{}, away | Contradicted, []Step{GiveUp}},
		"failed device":      {Retry{}, Unavailable, []Step{LookUp, GiveUp}},
		"broken connections": {Retry{}, Disconnected, []Step{RetryNow, RetryNow, RetryNow, RetryNow, GiveUp}},
		"avoided servers":    {Retry{}, Avoided | away, []Step{RetryNow, RetryNow, RetryNow, RetryNow, LookUp, RetryLater}},
		"moving":             {Retry{}, Moved, slices.Repeat([]Step{RetryNow}, 8)},
	} {
		for i, want := range test.want {
			if got := test.retry.Next(test.seen); got != want {
				t.Errorf("%s: step %d is %d, want %d", name, i, got, want)
			}
		}
	}
}

func TestWhenTheMapMayBeStale(t *testing.T) {
	for _, test := range []struct {
		name     string
		seen     Symptoms
		failure  errs.Kind
		follower bool
		want     bool
	}{
		{"a writer, shards gone", NotHere, errs.Unavailable, false, true},
		{"a writer, servers gone", Unreachable, errs.Unavailable, false, false},
		{"a writer, corruption", NotHere, errs.Corrupt, false, false},
		{"a follower, shards gone", NotHere, errs.Unavailable, true, true},
		{"a follower, corruption", 0, errs.Corrupt, true, true},
		{"a follower, a moved stripe and a server gone", Unreachable | Contradicted, errs.Unavailable, true, true},
		{"no failure", NotHere, errs.OK, false, false},
	} {
		if got := MapMayBeStale(test.seen, test.failure, test.follower); got != test.want {
			t.Errorf("%s: %v", test.name, got)
		}
	}
}
