package peers

import (
	"testing"
	"time"

	"strake/internal/backlog"
	"strake/internal/layout"
)

type meter struct{ backlog.State }

func (m *meter) Backlog() backlog.State { return m.State }

// deliver asks a server for one MiB, and returns what is excused once some MiB have arrived.
func deliver(l *Links, server layout.ServerID, mib int64, took time.Duration, now time.Time) time.Duration {
	var t Transfer
	conn := &meter{}
	t.Offer(conn, 1<<20)
	conn.Received, conn.Transferring = mib<<20, took
	return l.Excused(server, t, now)
}

func TestALinkExcusesARequestUnlessItIsFarSlowerThanTheOthers(t *testing.T) {
	const fast, slow = time.Millisecond, 500 * time.Millisecond
	for _, c := range []struct {
		name   string
		others []time.Duration
		age    time.Duration
		want   time.Duration
	}{
		{"the only server", nil, 0, slow},
		{"all links are slow", []time.Duration{slow, slow, slow}, 0, slow},
		{"one segment is busy", []time.Duration{fast, slow, fast, slow, fast, slow, fast}, 0, slow},
		{"one bad link", []time.Duration{fast, fast, fast}, 0, slowLinkTimes * fast},
		{"two bad links", []time.Duration{fast, slow, fast}, 0, slowLinkTimes * fast},
		{"the others were fast long ago", []time.Duration{fast, fast, fast}, time.Minute, slow},
	} {
		var l Links
		now := time.Unix(1000, 0)
		for i, took := range c.others {
			deliver(&l, layout.ServerID(i+2), 1, took, now.Add(-c.age))
		}
		if got := deliver(&l, 1, 1, slow, now); got != c.want {
			t.Errorf("%s: %v are excused, want %v", c.name, got, c.want)
		}
	}
}

// One drive of a server may hang while its others keep the connection full.
func TestRepliesThatOvertakeARequestDoNotExcuseItForEver(t *testing.T) {
	if got := deliver(&Links{}, 1, 1000, time.Second, time.Unix(1000, 0)); got != slowLinkTimes*time.Millisecond {
		t.Errorf("%v are excused for a MiB that takes 1ms", got)
	}
}
