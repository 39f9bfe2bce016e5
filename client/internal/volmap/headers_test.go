package volmap

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"strake/internal/task"
)

func TestHedgedReturnsTheFirstSuccess(t *testing.T) {
	type attempt = func(context.Context) (int, error)
	gives := func(n int) attempt { return func(context.Context) (int, error) { return n, nil } }
	fails := func(text string) attempt { return func(context.Context) (int, error) { return 0, errors.New(text) } }
	ended := make(chan struct{})
	hangs := func(ctx context.Context) (int, error) {
		<-ctx.Done()
		close(ended)
		return 0, ctx.Err()
	}
	never := func(context.Context) (int, error) {
		t.Error("an attempt was started though those before it were not late")
		return 0, nil
	}
	for name, test := range map[string]struct {
		late     time.Duration
		attempts []attempt
		want     int
		err      string
	}{
		"the first":                       {time.Hour, []attempt{gives(1), never}, 1, ""},
		"the second, as the first failed": {time.Hour, []attempt{fails("a"), gives(2), never}, 2, ""},
		"the third, as others hang":       {time.Nanosecond, []attempt{hangs, gives(3)}, 3, ""},
		"all fail":                        {time.Hour, []attempt{fails("a"), fails("b")}, 0, "a; b"},
		"all fail at once":                {time.Nanosecond, []attempt{fails("a"), fails("b"), fails("c")}, 0, "b"},
	} {
		got, err := hedged(t.Context(), task.Real, test.late, test.attempts)
		if got != test.want || (err == nil) != (test.err == "") || err != nil && !strings.Contains(err.Error(), test.err) {
			t.Errorf("%s: %d, %v", name, got, err)
		}
	}
	<-ended
}
