package write

import (
	"testing"
	"time"
)

func TestPatienceLastsWhileServersAreMerelyBusy(t *testing.T) {
	p := timeoutFloor{timedOut: requestKey{sync: 7}}
	want := func(when string, now, least time.Duration) {
		t.Helper()
		if got := p.current(now); got != least {
			t.Errorf("%s: late after %v, want %v", when, got, least)
		}
	}
	p.staleReply(MinLate, requestKey{sync: 8}, none)
	p.staleReply(MinLate, requestKey{sync: 7}, serverFailed)
	want("another's answer came, and the connection broke", MinLate, MinLate)
	p.staleReply(Patience, requestKey{sync: 7}, none)
	want("the answer took as long as patience would", Patience, MinLate)
	p.sentAt = Patience
	p.staleReply(Patience+MinLate, requestKey{sync: 7}, shardGone)
	want("the time-out was spurious", raisedFloorFor, Patience)
	p.answered(raisedFloorFor, raisedFloorFor-time.Millisecond)
	want("answers were quick", 2*raisedFloorFor-1, MinLate)
	p.answered(raisedFloorFor, raisedFloorFor-5*MinLate)
	want("one was slow", 2*raisedFloorFor-1, Patience)
	want("and none since", 2*raisedFloorFor, MinLate)
}
