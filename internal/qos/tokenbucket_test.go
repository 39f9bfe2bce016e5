package qos

import (
	"testing"
	"time"
)

func TestIdleTimeEarnsOnlyTheCapacity(t *testing.T) {
	var b TokenBucket
	b.Refill(time.Hour, 10, 5)
	if got := b.Delay(5, 10); got != 0 {
		t.Errorf("the capacity takes %v, want no time", got)
	}
	if got := b.Delay(10, 10); got != 500*time.Millisecond {
		t.Errorf("twice the capacity takes %v, want 500ms", got)
	}
}

func TestADebtIsPaidAtTheRate(t *testing.T) {
	b := TokenBucket{Tokens: -30}
	b.Refill(time.Second, 10, 5)
	if got := b.Delay(0, 10); got != 2*time.Second {
		t.Errorf("the rest of the debt takes %v, want 2s", got)
	}
}

func TestOneWaitIsEnough(t *testing.T) {
	var b TokenBucket
	b.Refill(b.Delay(1, 3), 3, 5)
	if got := b.Delay(1, 3); got != 0 {
		t.Errorf("a caller that has waited must wait for another %v", got)
	}
}
