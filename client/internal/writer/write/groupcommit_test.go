package write_test

import (
	"testing"
	"time"

	"strake/client/internal/writer/write"
)

// TestCallersWhoFlushEachWriteShareOneStripe, and those who stay away are not waited
// for long.
func TestCallersWhoFlushEachWriteShareOneStripe(t *testing.T) {
	const callers, roundTrip = 32, 400 * time.Microsecond
	s := newSteady(t)
	for range 200 { // build up the flush history
		s.round()
	}
	submit := func(n int) (stripes int) {
		before := s.c.LastSeq()
		for range n {
			s.flush++
			s.c.FlushAcked(s.now, s.flush)
			if err := s.c.Submit(s.now, write.Write{ID: write.WriteID(s.flush), Ranges: s.ranges}); err != nil {
				t.Fatal(err)
			}
		}
		return int(s.c.LastSeq() - before)
	}
	answer := func() {
		s.now += roundTrip
		for _, a := range s.c.Take(nil) {
			if s.do(a); a.Kind == write.SendSync {
				t.Error("a round of syncs beside the appends")
			}
			s.stripes = nil // some are still under way
		}
	}
	submit(callers + 1)
	answer() // the first, who was alone
	answer() // all others
	if early, last := submit(callers-1), submit(1); early != 0 || last != 1 {
		t.Fatalf("%d stripes before the last caller is back and %d then, want 0 and 1", early, last)
	}
	answer()
	submit(1)
	before := s.c.LastSeq()
	if at, _ := s.c.NextTick(); at != s.now+roundTrip/2 {
		t.Errorf("one who comes back alone waits %v, want half a round trip", at-s.now)
	}
	if s.c.Tick(s.now + roundTrip/2); s.c.LastSeq() != before+1 {
		t.Error("and is not served then")
	}
}
