package worker

import (
	"testing"
	"time"
)

func TestStallsCountOnlyWithinSpan(t *testing.T) {
	at := time.Now()
	ms := func(from, to int) Span {
		return Span{at.Add(time.Duration(from) * time.Millisecond), at.Add(time.Duration(to) * time.Millisecond)}
	}
	s := &Stalls{sleeps: []Span{ms(0, 10), ms(30, 50), ms(90, 120)}, disk: []Span{ms(20, 100)}}
	for _, c := range []struct {
		in                    Span
		withoutDisk, withDisk int // ms
	}{{ms(40, 100), 20, 60}, {ms(10, 20), 0, 0}, {ms(200, 300), 0, 0}, {ms(0, 200), 60, 80}, {ms(5, 8), 3, 3}} {
		withoutDisk, withDisk := s.Within(c.in, false), s.Within(c.in, true)
		if withoutDisk != time.Duration(c.withoutDisk)*time.Millisecond || withDisk != time.Duration(c.withDisk)*time.Millisecond {
			t.Errorf("%v: stalled for %v, with the disk %v; want %d and %d ms", c.in, withoutDisk, withDisk, c.withoutDisk, c.withDisk)
		}
	}
}

func TestStallsWatchTheDisk(t *testing.T) {
	s, err := WatchStalls(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Stop(); err != nil {
		t.Error(err)
	}
}
