package client

import (
	"context"
	"io"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"strake/client/internal/session"
	"strake/internal/layout"
	"strake/proto/frame"
)

func meteredVolume(m *Meter, name string) *Volume {
	return &Volume{cell: &Cell{session: &session.Session{}, cfg: Config{Meter: m}}, name: name, class: layout.ClassTraining}
}

func TestAMeterSumsUpAVolumesHandlesAndKeepsFailuresApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const took = 700 * time.Microsecond
		m := &Meter{}
		for name, err := range map[string]error{"v": nil, "v@a": io.EOF, "v@b": context.DeadlineExceeded} {
			v := meteredVolume(m, name)
			began := v.begin()
			time.Sleep(took)
			v.note(v.class, TraceRead, 0, 10, began, err)
		}
		list := m.Usage()
		r := list[0].Reads
		if len(list) != 1 || r.Done != 2 || r.Failed != 1 || r.Bytes != 20 || r.Took != 2*took {
			t.Fatalf("%+v", list)
		}
		if i := slices.Index(r.Times, 2); BucketEnd(i-1) > took || BucketEnd(i) <= took {
			t.Errorf("%v counts between %v and %v", took, BucketEnd(i-1), BucketEnd(i))
		}
	})
}

func TestAMeterTellsWaitsApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &Meter{}
		v := meteredVolume(m, "v")
		v.tally(v.class).heard(&frame.Reply{Queue: 1, Limited: true})
		v.tally(v.class).heard(&frame.Reply{Queue: 4, Limited: true, Throttled: true})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		v.mu.Lock()
		_ = (&writer{v: v}).awaitRoom(ctx) // none comes
		if u := m.Usage()[0]; u.Replies != 2 || u.Queued != 5 || u.Throttled != 4 || u.Paced != time.Second {
			t.Errorf("%+v", u)
		}
	})
}

func TestVolumesBeyondAMetersBoundCountTogether(t *testing.T) {
	m := &Meter{}
	for i := range maxMetered + 3 {
		meteredVolume(m, strconv.Itoa(i)).tally(layout.ClassTraining).hedge()
	}
	meteredVolume(m, "0").tally(layout.ClassTraining).hedge()
	got := map[string]uint64{}
	for _, u := range m.Usage() {
		got[u.Volume] = u.Hedged
	}
	if len(got) != maxMetered+1 || got[""] != 3 || got["0"] != 2 {
		t.Errorf("%d volumes; the rest has %d, want 3; the first %d, want 2", len(got), got[""], got["0"])
	}
}

// BenchmarkMeter is what a meter adds to a small read.
func BenchmarkMeter(b *testing.B) {
	v := meteredVolume(&Meter{}, "v")
	b.ReportAllocs()
	for b.Loop() {
		v.tally(v.class).heard(&frame.Reply{})
		v.note(v.class, TraceRead, 0, 4096, v.begin(), nil)
	}
}
