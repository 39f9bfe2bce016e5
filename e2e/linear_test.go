package e2e

import (
	"context"
	"flag"
	"strings"
	"sync"
	"testing"
	"time"

	"strake/ctl/bench/localcell"
	"strake/e2e/history"
)

const fighters = 3 // clients that take the volume from each other

var linearRounds = flag.Int("linear.rounds", 1, "how often two servers are killed and one is stopped under the fighters")

// TestBlocksAreLinearizableUnderLeaseHandOver has clients take a volume from each
// other by force, read and write single blocks durably, and lose it, while servers
// are killed and stand still.
func TestBlocksAreLinearizableUnderLeaseHandOver(t *testing.T) {
	c := start(t, localcell.Options{})
	create(t, c, "v", volumeBlocks)
	notes := make([]lines, fighters)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var all sync.WaitGroup
	for n := range notes {
		f := history.Fighter{Cell: dial(t, c), Volume: "v", Number: n, Out: &notes[n]}
		all.Go(func() {
			if err := f.Fight(ctx, 5); err != nil {
				t.Error(err) // P3
			}
		})
	}
	ended := func() (n int) {
		for i := range notes {
			n += strings.Count(notes[i].String(), "done ")
		}
		return n
	}
	goOn := func(when string) {
		from := ended()
		eventually(t, "10 more operations "+when, time.Minute, func() bool { return ended() >= from+10 })
	}
	for n := range 3 * *linearRounds {
		victim := c.Chunkds[n%len(c.Chunkds)]
		harm, heal := victim.Kill, func() error { return victim.Restart() }
		if n%3 == 2 {
			harm, heal = victim.Pause, victim.Resume
		}
		goOn("with all servers")
		check(t, harm())
		goOn("without " + victim.Name)
		check(t, heal())
	}
	cancel()
	all.Wait()
	var log history.Log
	for n := range notes {
		log.Add(n, notes[n].String())
	}
	if err := log.Check(time.Minute); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d operations are linearizable", log.Len())
}
