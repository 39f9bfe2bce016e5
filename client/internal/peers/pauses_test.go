package peers

import (
	"testing"
	"time"
)

func TestOnlyThreeOtherServersThatHaveJustPausedExcuseASilence(t *testing.T) {
	var p Pauses
	now := time.Unix(1, 0)
	expect := func(when string, got, want time.Duration) {
		t.Helper()
		if got != want {
			t.Errorf("%s: a silence of %v is usual, want %v", when, got, want)
		}
	}
	for range 3 {
		p.note(1, time.Minute, now)
		p.note(2, time.Minute, now)
	}
	expect("two bad servers", p.Usual(4, 1<<20, now), 0)
	p.note(3, 100*time.Millisecond, now)
	expect("three witnesses", p.Usual(4, 1<<20, now), 800*time.Millisecond)
	expect("one of the witnesses", p.Usual(1, 1<<20, now), 0)
	expect("a small read", p.Usual(4, 4096, now), 0)
	expect("later", p.Usual(4, 1<<20, now.Add(pausedFor)), 0)
	p.note(3, time.Minute, now)
	expect("long pauses", p.Usual(4, 1<<20, now), maxPause)
}
