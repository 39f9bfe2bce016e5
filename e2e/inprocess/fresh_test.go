package inprocess

import (
	"fmt"
	"testing"
	"time"

	"strake/client"
	"strake/meta/server"
)

// Each shard in turn fails right after a flush, of which no later header tells.
func TestANewReaderSeesTheLastFlushWhileAServerDoesNotAnswer(t *testing.T) {
	faults := map[string]func(*Chunkd){"killed": (*Chunkd).Kill, "paused": (*Chunkd).Pause}
	for name, fault := range faults {
		for _, writerDies := range []bool{false, true} {
			for faulty := range 3 {
				t.Run(fmt.Sprintf("server %d %s, writer dies %v", faulty, name, writerDies), func(t *testing.T) {
					bubble(t, func(t *testing.T) { readAfterFault(t, faulty, fault, writerDies) })
				})
			}
		}
	}
}

func readAfterFault(t *testing.T, faulty int, fault func(*Chunkd), writerDies bool) {
	// The reader's wait for a recovery is sized for the product's timeouts. Race builds stretch those of a test cell.
	c := start(t, Options{Chunkds: 3, Timing: server.Timing{SessionTTL: 6 * time.Second}})
	cell, w := volume(t, c, mib, 2, 1)
	write(t, w, pattern(1, 16*block), 0)
	flush(t, w)
	reader := c.Dial()
	earlier := open(t, reader, "v", client.OpenOptions{})
	want := pattern(2, 16*block)
	write(t, w, want, 0)
	flush(t, w)

	fault(c.Chunkds[faulty])
	defer c.Chunkds[faulty].Resume()
	defer cell.Abandon()
	bound := time.Second // in fake time
	if writerDies {
		cell.Abandon()
		bound = time.Minute
	}
	refreshed := make(chan error, 1)
	go func() { refreshed <- earlier.Refresh(t.Context()) }()
	var later *client.Volume
	within(t, bound, "the open", func() { later = open(t, reader, "v", client.OpenOptions{}) })
	holds(t, later, want, 0)
	succeeds(t, <-refreshed)
	holds(t, earlier, want, 0)
}

func TestAFixedReaderFailsInsteadOfMovingToALaterState(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3})
		cell := c.Dial()
		imported(t, cell, "v", 8*mib)
		fixed := open(t, c.Dial(), "v", client.OpenOptions{Fixed: true})
		rewriteAll(t, cell, "v", 2, 8*mib)
		c.Eventually("the first content is freed", func() error {
			err := reads(t.Context(), fixed, pattern(1, 8*mib), 0)
			if err == nil {
				return fmt.Errorf("it can still be read")
			}
			fails(t, "a read", err, client.ErrConflict)
			return nil
		})
	})
}
