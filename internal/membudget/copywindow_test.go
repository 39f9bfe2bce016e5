package membudget

import (
	"testing"
)

func TestTheWindowFollowsTheCoresWithinHalfOfTheBudget(t *testing.T) {
	const least, piece = 16, 8
	for _, c := range []struct {
		free        int64
		cores, want int
	}{{1024, 2, 16}, {1024, 8, 32}, {1024, 192, 80}, {0, 192, 16}} {
		var budget Budget
		budget.Add(c.free)
		got, release := reserveCopyWindow(&budget, c.cores, least, piece)
		borrowed := c.free - budget.Free()
		release()
		if got != c.want || borrowed != int64(got-least)*piece || budget.Free() != c.free {
			t.Errorf("%+v: %d pieces borrow %d bytes, and %d are free afterwards", c, got, borrowed, budget.Free())
		}
	}
}
