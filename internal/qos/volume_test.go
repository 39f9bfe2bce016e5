package qos

import "testing"

func TestFairShareGivesWhatSomeLeaveToTheOthers(t *testing.T) {
	for want, wanted := range map[int64][]int64{100: {0}, 50: {100, 100}, 45: {100, 10, 100}, 90: {10, 20}, 33: {-5, 40, 50, 60}} {
		if got := FairShare(100, wanted); got != want {
			t.Errorf("%v get %d of 100, want %d", wanted, got, want)
		}
	}
	if FairShare(0, []int64{5}) != 0 || FairShare(1, []int64{1, 1, 1}) != 1 {
		t.Error("a share is 0, which means no limit, if and only if the limit is")
	}
}
