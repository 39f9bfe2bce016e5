package call

import (
	"context"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
)

var objective = qos.SLO{P99: time.Second, Bytes: 100}

func counting() (*Counts, *Counter) {
	counts := &Counts{}
	counts.SetObjectives(map[layout.Class]qos.SLO{1: objective})
	return counts, counts.Of("t").In(1)
}

func TestWhichCallsAreTimelyAndWhichLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		counts, counter := counting()
		timely, late := []Count{{"t", 1, objective, 1, 0}}, []Count{{"t", 1, objective, 0, 1}}
		for _, c := range []struct {
			took  time.Duration
			bytes int
			err   error
			want  []Count
		}{
			{time.Second, 100, nil, timely},
			{0, 1, io.EOF, timely},
			{time.Second + 1, 100, nil, late},
			{time.Minute, 101, nil, nil},
			{0, 1, errs.Unavailable, late},
			{0, 1, errs.OutOfRange, nil},
			{0, 1, context.Canceled, nil},
			{time.Minute, 1, context.Canceled, late},
		} {
			timer := counter.Start(t.Context())
			time.Sleep(c.took)
			timer.Stop(c.bytes, c.err)
			if got := counts.Take(); !slices.Equal(got, c.want) {
				t.Errorf("%+v: got %v", c, got)
			}
		}
	})
}

func TestOnlyTheOutermostCallCounts(t *testing.T) {
	counts, counter := counting()
	ctx, cancel := context.WithCancel(Begin(t.Context(), time.Now().Add(-time.Minute)))
	defer cancel()
	counter.Start(ctx).Stop(1, errs.Unavailable)
	counter.Start(ctx).Stop(1, nil)
	End(ctx, 1, nil)
	if got := counts.Take(); !slices.Equal(got, []Count{{"t", 1, objective, 0, 1}}) {
		t.Errorf("got %v, want one late call", got)
	}
}

func BenchmarkCall(b *testing.B) {
	_, counter := counting()
	b.Run("volume", func(b *testing.B) {
		for b.Loop() {
			counter.Start(context.Background()).Stop(1, nil)
		}
	})
	b.Run("front end", func(b *testing.B) {
		for b.Loop() {
			ctx := Begin(context.Background(), time.Now())
			counter.Start(ctx).Stop(1, nil)
			End(ctx, 1, nil)
		}
	})
}
