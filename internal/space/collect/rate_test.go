package collect

import "testing"

func TestARoundKeepsPaceWithWideWrites(t *testing.T) {
	for _, c := range []struct{ live, gain, written, want int64 }{
		{live: 1, gain: 2, written: 0, want: busyRate},
		{live: 1, gain: 2, written: 8 << 30, want: 4 << 30},
		{live: 100, gain: 1, written: 8 << 30, want: maxPace * 8 << 30},
		{live: 1, gain: 0, written: 8 << 30, want: busyRate},
	} {
		r := Round{live: c.live, gain: c.gain}
		if got := r.Rate(Activity{Writes: true, WideRate: c.written}); got != c.want {
			t.Errorf("%+v: the rate is %d", c, got)
		}
	}
}
