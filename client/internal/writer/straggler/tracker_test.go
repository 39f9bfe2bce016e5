package straggler

import (
	"testing"
	"time"

	"strake/internal/layout"
)

const ms = time.Millisecond

func warmedUp() *Tracker {
	t := &Tracker{}
	for server := range layout.ServerID(20) {
		t.Replied(ms, server, 0, 0)
	}
	return t
}

func TestASlowServerRestsAndIsLeftOnlyIfItStaysSlow(t *testing.T) {
	for second, wantLeave := range map[time.Duration]bool{ms: false, 30 * ms: true} {
		tracker := warmedUp()
		first, queued := tracker.Replied(40*ms, 7, 10*ms, 10*ms), tracker.Replied(70*ms, 7, 11*ms, 11*ms)
		if first || queued {
			t.Error("a server is left for one stall")
		}
		if !tracker.Rests(600*ms, 7) || tracker.Rests(700*ms, 7) || tracker.Rests(600*ms, 8) {
			t.Error("want only server 7 to rest, for 600ms")
		}
		if leave := tracker.Replied(700*ms+second, 7, 700*ms, 700*ms); leave != wantLeave {
			t.Errorf("after a reply in %v, leave is %v", second, leave)
		}
	}
}

func TestNoServerRestsAfterAStallOfTheClient(t *testing.T) {
	tracker := warmedUp()
	for server := range layout.ServerID(20) {
		tracker.Replied(100*ms, server, 10*ms, 10*ms)
	}
	for server := range layout.ServerID(20) {
		if tracker.Rests(101*ms, server) {
			t.Errorf("server %d rests", server)
		}
	}
}

func TestAServerThatWorksThroughABacklogIsNotSlow(t *testing.T) {
	tracker := warmedUp()
	for now := 11 * ms; now < 30*ms; now += ms {
		tracker.Replied(now, 7, 10*ms, now-ms)
		if tracker.Rests(now, 7) {
			t.Fatalf("it rests at %v", now)
		}
	}
}
