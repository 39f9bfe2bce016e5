package stats

import (
	"context"
	"io"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/layout"
)

const training = layout.ClassTraining

func recorder(m *Meter, name string) *Recorder {
	return &Recorder{Meter: m, Name: name, ClassName: layout.Class.String}
}

func TestAMeterSumsUpAVolumesHandlesAndKeepsFailuresApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const took = 700 * time.Microsecond
		m := &Meter{}
		for name, err := range map[string]error{"v": nil, "v@a": io.EOF, "v@b": context.DeadlineExceeded} {
			v := recorder(m, name)
			began := v.Begin()
			time.Sleep(took)
			v.End(training, Read, 0, 10, began, err)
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

func TestAMeterSeparatesWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &Meter{}
		v := recorder(m, "v")
		v.Tally(training).Reply(1, false)
		v.Tally(training).Reply(4, true)
		v.Tally(training).PacedSince(v.Begin().Add(-time.Second))
		if u := m.Usage()[0]; u.Replies != 2 || u.Queued != 5 || u.Throttled != 4 || u.Paced != time.Second {
			t.Errorf("%+v", u)
		}
	})
}

func TestVolumesBeyondAMetersBoundCountTogether(t *testing.T) {
	m := &Meter{}
	for i := range maxMetered + 3 {
		recorder(m, strconv.Itoa(i)).Tally(training).Hedged()
	}
	recorder(m, "0").Tally(training).Hedged()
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
	v := recorder(&Meter{}, "v")
	b.ReportAllocs()
	for b.Loop() {
		v.Tally(training).Reply(0, false)
		v.End(training, Read, 0, 4096, v.Begin(), nil)
	}
}
