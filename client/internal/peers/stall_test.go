package peers

import (
	"testing"
	"time"

	"strake/client/internal/session"
	"strake/internal/layout"
)

func TestALargeReadWaitsOnlyWhileParityCannotReplaceTheSilentServers(t *testing.T) {
	segment := &session.Segment{Geometry: layout.Geometry{K: 2, M: 1}, Shards: []session.Place{{Server: 1}, {Server: 2}, {Server: 3}}}
	type servers = []layout.ServerID
	for _, c := range []struct {
		name         string
		silent, slow servers
		bytes        int
		waited       time.Duration
		want         bool
	}{
		{name: "two are silent", silent: servers{1, 3}, bytes: largeRead, want: true},
		{name: "one is silent", silent: servers{1}, bytes: largeRead},
		{name: "the others are in another segment", silent: servers{1, 4, 5}, bytes: largeRead},
		{name: "one has answered slowly", silent: servers{1, 3}, slow: servers{3}, bytes: largeRead},
		{name: "the read is small", silent: servers{1, 3}, bytes: 4096},
		{name: "the read has waited long enough", silent: servers{1, 3}, bytes: largeRead, waited: maxPause},
	} {
		p, now := NewHealth(), time.Now()
		for _, id := range c.silent {
			p.MayHedge(id, c.bytes, now, now.Add(defaultUnresponsive))
		}
		for _, id := range c.slow {
			p.of(id).answersSlowly(sizeClass(c.bytes))
		}
		if got := p.Stalled(segment, c.bytes, c.waited); got != c.want {
			t.Errorf("%s: stalled is %v, want %v", c.name, got, c.want)
		}
	}
}
