package fit

import (
	"testing"

	"strake/internal/layout"
)

func TestALargeServerAddsOnlyWhatTheOthersCanMatch(t *testing.T) {
	for _, c := range []struct {
		free  []uint64
		width uint8
		want  uint64
	}{
		{[]uint64{10, 10, 10}, 3, 30},
		{[]uint64{10, 10, 100}, 3, 30},
		{[]uint64{10, 10, 100}, 2, 40},
		{[]uint64{0, 10, 10}, 3, 0},
		{[]uint64{10, 10}, 3, 0},
	} {
		got := cellOf(c.free...).Room(layout.Geometry{K: 1, M: c.width - 1})
		if rounded := uint64(got+mib/2) / mib; rounded != c.want {
			t.Errorf("%v, %d wide: got %d, want %d", c.free, c.width, rounded, c.want)
		}
	}
}
