package write

import (
	"testing"
	"time"
)

func TestTheRaisedTimeoutLastsWhileServersAreMerelyBusy(t *testing.T) {
	c := &Core{timeoutFloor: timeoutFloor{timedOut: requestKey{sync: 7}}}
	p := &c.timeoutFloor
	want := func(when string, now, least time.Duration) {
		t.Helper()
		if got := p.current(now); got != least {
			t.Errorf("%s: late after %v, want %v", when, got, least)
		}
	}
	c.staleReply(MinLate, requestKey{sync: 8}, none)
	c.staleReply(MinLate, requestKey{sync: 7}, serverFailed)
	want("another's answer came, and the connection broke", MinLate, MinLate)
	c.staleReply(RaisedMinLate, requestKey{sync: 7}, none)
	want("the answer took as long as the raised timeout would", RaisedMinLate, MinLate)
	p.sentAt = RaisedMinLate
	c.staleReply(RaisedMinLate+MinLate, requestKey{sync: 7}, shardGone)
	want("the time-out was spurious", raisedFloorFor, RaisedMinLate)
	p.answered(raisedFloorFor, raisedFloorFor-time.Millisecond)
	want("answers were quick", 2*raisedFloorFor-1, MinLate)
	p.answered(raisedFloorFor, raisedFloorFor-5*MinLate)
	want("one was slow", 2*raisedFloorFor-1, RaisedMinLate)
	want("and none since", 2*raisedFloorFor, MinLate)
}
