package write

import (
	"testing"
	"time"
)

func TestPatienceLastsWhileServersAreMerelyBusy(t *testing.T) {
	p := patience{left: owed{sync: 7}}
	want := func(when string, now, least time.Duration) {
		t.Helper()
		if got := p.least(now); got != least {
			t.Errorf("%s: late after %v, want %v", when, got, least)
		}
	}
	p.belated(MinLate, owed{sync: 8}, none)
	p.belated(MinLate, owed{sync: 7}, away)
	want("another's answer came, and the connection broke", MinLate, MinLate)
	p.belated(Patience, owed{sync: 7}, none)
	want("the answer took as long as patience would", Patience, MinLate)
	p.sentAt = Patience
	p.belated(Patience+MinLate, owed{sync: 7}, gone)
	want("the time-out was spurious", patientFor, Patience)
	p.answered(patientFor, patientFor-time.Millisecond)
	want("answers were quick", 2*patientFor-1, MinLate)
	p.answered(patientFor, patientFor-5*MinLate)
	want("one was slow", 2*patientFor-1, Patience)
	want("and none since", 2*patientFor, MinLate)
}
