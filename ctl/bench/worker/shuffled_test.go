package worker

import "testing"

func TestShuffledVisitsEveryIndexOnceOutOfOrder(t *testing.T) {
	for _, n := range []int64{1, 2, 3, 128, 1000, 40960} {
		seen, adjacent := map[int64]bool{}, int64(0)
		for i := range n {
			at := shuffled(i, n, 1)
			if at < 0 || at >= n || seen[at] {
				t.Fatalf("element %d of %d is %d, which is out of range or a repeat", i, n, at)
			}
			seen[at] = true
			if shuffled(i+1, n, 1) == at+1 {
				adjacent++
			}
		}
		if adjacent > 3+n/100 {
			t.Errorf("%d of %d places follow their neighbor", adjacent, n)
		}
	}
}
