package peers

import (
	"testing"
	"testing/synctest"
	"time"

	"strake/node/peers/route"
)

// judged lets a stream wait through periods of 2 s, in which its peer and the other peers send the given MiB. It
// returns the number of the period that ends the stream, from 1, or else 0.
func judged(t *testing.T, periods ...[2]int) (last int) {
	synctest.Test(t, func(t *testing.T) {
		p := &newSources(nil).pace
		s := &stream{peer: "parent", pace: p, probe: func() {}, grace: firstGrace, period: period{began: p.read("parent")}}
		for i, mib := range periods {
			p.add("parent", mib[0]<<20)
			p.add("other", mib[1]<<20)
			time.Sleep(2 * time.Second)
			s.waited = 2 * time.Second
			if s.judge() != nil {
				last = i + 1
				return
			}
		}
	})
	return last
}

func TestAPeerIsLeftOnlyIfItStaysFarBehind(t *testing.T) {
	for name, c := range map[string]struct {
		periods [][2]int
		want    int
	}{
		"its usual share":        {[][2]int{{25, 75}, {25, 75}, {25, 75}}, 0},
		"more callers":           {[][2]int{{100, 0}, {8, 0}, {8, 0}, {8, 0}}, 0},
		"single slow periods":    {[][2]int{{1, 75}, {25, 75}, {1, 75}, {25, 75}}, 0},
		"two slow periods":       {[][2]int{{25, 75}, {1, 75}, {1, 75}}, 3},
		"nothing from any other": {[][2]int{{0, 0}, {0, 0}}, 2},
	} {
		if got := judged(t, c.periods...); got != c.want {
			t.Errorf("%s: the stream ends in period %d, want %d", name, got, c.want)
		}
	}
}

func TestARelayMayWithdrawAFewBytesSeveralTimes(t *testing.T) {
	relay := route.Source{Address: "relay"}
	for costly, want := range map[bool]int{false: maxTries, true: 2} {
		s, tries := newSources(nil).search(0), 0
		for ; s.usable(relay.Address); tries++ {
			s.failed(relay, retracted, costly)
		}
		if tries != want {
			t.Errorf("costly %v: the relay is avoided after %d tries, want %d", costly, tries, want)
		}
	}
}
