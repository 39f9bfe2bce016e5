package inprocess

import (
	"sync"
	"testing"
	"time"

	"strake/client"
	"strake/internal/layout"
)

func TestAReadLoadsMapPagesInItsOwnClass(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const size = 2048 * piece
		cell := start(t, Options{Direct: true}).Dial()
		create(t, cell, "v", size, 4, 2)
		w := open(t, cell, "v", writing)
		scatter(t, w, size)
		closed(t, w)
		for name, read := range inferenceReads(t) {
			v := open(t, cell, "v", client.OpenOptions{Class: "checkpoint"})
			before, _ := classBytes(t, cell, layout.ClassCheckpoint)
			pages := v.Stats().MapPages
			succeeds(t, read(v))
			if v.Stats().MapPages == pages {
				t.Fatalf("%s has loaded no page", name)
			}
			if after, _ := classBytes(t, cell, layout.ClassCheckpoint); after != before {
				t.Errorf("%s has waited for %d bytes in the handle's class", name, after-before)
			}
		}
	})
}

func TestClassesTakeTurnsAtAVolumesLimit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cell := start(t, Options{Chunkds: 3, Direct: true}).Dial()
		createTagged(t, cell, "v", "t", pattern(1, mib))
		setQoS(t, cell, "v", client.QoSChange{LimitBytes: new(int64(mib))})
		training, began := open(t, cell, "v", client.OpenOptions{}), time.Now()
		var crowd sync.WaitGroup
		for range 16 {
			crowd.Go(func() { holds(t, training, pattern(1, mib), 0) })
		}
		time.Sleep(time.Second)
		for _, v := range []*client.Volume{training, open(t, cell, "v@t", client.OpenOptions{Class: "inference"})} {
			for name, read := range inferenceReads(t) {
				asked := time.Now()
				succeeds(t, read(v))
				wantRatio(t, "seconds for "+name, time.Since(asked).Seconds(), 0, 0.02)
			}
		}
		crowd.Wait()
		wantRatio(t, "seconds for the crowd's 16 MiB", time.Since(began).Seconds(), 15.8, 16.5)
	})
}

// inferenceReads returns the ways to read a block in the class inference, whatever the handle's class is.
func inferenceReads(t *testing.T) map[string]func(*client.Volume) error {
	buf := make([]byte, block)
	return map[string]func(*client.Volume) error{
		"a read": func(v *client.Volume) error { return errOf(v.ReadIn(t.Context(), "inference", buf, 0)) },
		"a batch": func(v *client.Volume) error {
			return v.ReadBatchIn(t.Context(), "inference", []client.Range{{Buf: buf}})
		},
	}
}
