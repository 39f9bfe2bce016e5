package space

import "testing"

func TestALargeServerAddsOnlyWhatTheOthersCanMatch(t *testing.T) {
	for _, c := range []struct {
		free  []uint64
		width int
		want  uint64
	}{
		{[]uint64{10, 10, 10}, 3, 30},
		{[]uint64{10, 10, 100}, 3, 30},
		{[]uint64{10, 10, 100}, 2, 40},
		{[]uint64{0, 10, 10}, 3, 0},
		{[]uint64{10, 10}, 3, 0},
	} {
		if got := placeable(c.free, c.width); got != c.want {
			t.Errorf("%v, %d wide: got %d, want %d", c.free, c.width, got, c.want)
		}
	}
}
