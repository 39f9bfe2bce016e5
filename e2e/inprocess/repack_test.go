package inprocess

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"strake/client"
	"strake/internal/space/backpressure"
)

// segmentCounts describes the segments of a volume.
type segmentCounts struct {
	data, narrow int
	newest       uint64
}

func countSegments(t *testing.T, c *Cell, name string, k uint32) (n segmentCounts) {
	t.Helper()
	for _, s := range segments(t, c, name) {
		n.newest = max(n.newest, s.Id)
		if s.Map {
			continue
		}
		n.data++
		if s.Geometry.K < k {
			n.narrow++
		}
	}
	return n
}

// nextSegment writes a new volume and returns its newest segment, which shows how many the cell has allocated.
func nextSegment(t *testing.T, c *Cell, cell *client.Cell, name string) uint64 {
	t.Helper()
	create(t, cell, name, mib, 1, 1)
	v := open(t, cell, name, writing)
	write(t, v, pattern(1, block), 0)
	closed(t, v)
	return countSegments(t, c, name, 1).newest
}

// The narrow data wastes far too little for any goal of garbage collection. All sleeps are on fake time.
func TestNarrowDataIsWidenedOnceTheServerIsBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3})
		cell, data := c.Dial(), pattern(1, mib)
		names := []string{"open", "closed", "snapshot"}
		for _, name := range names {
			create(t, cell, name, mib, 2, 1)
		}
		c.Chunkds[2].Kill()
		time.Sleep(20 * time.Second)
		for _, name := range names {
			v := open(t, cell, name, writing)
			write(t, v, data, 0)
			flush(t, v)
			if name != "open" {
				closed(t, v)
			}
		}
		succeeds(t, errOf(cell.CreateSnapshots(t.Context(), "snapshot@s")))
		staysQuiet := func(when string) {
			first, second := nextSegment(t, c, cell, when+"1"), nextSegment(t, c, cell, when+"2")
			time.Sleep(90 * time.Second)
			if third := nextSegment(t, c, cell, when+"3"); third-second > second-first {
				t.Errorf("%s: %d segments were allocated in an idle cell", when, third-second-(second-first))
			}
		}
		staysQuiet("away")
		for _, name := range names {
			if n := countSegments(t, c, name, 2); n.narrow == 0 {
				t.Fatalf("%s has %+v while a server is away", name, n)
			}
		}
		c.Chunkds[2].Restart()
		time.Sleep(2 * time.Minute)
		for _, name := range names {
			if n := countSegments(t, c, name, 2); n.narrow > 0 {
				t.Errorf("%s has %+v after the server has returned", name, n)
			}
		}
		staysQuiet("back")
		for _, name := range append(names, "snapshot@s") {
			holds(t, open(t, cell, name, client.OpenOptions{}), data, 0)
		}
	})
}

// Each close seals a short segment, as a failover does. All data stays live.
func TestManySmallSegmentsAreMerged(t *testing.T) {
	for _, state := range []string{"open", "closed", "snapshot"} {
		t.Run(state, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				const count, each = 150, 2 * block
				c := start(t, Options{Chunkds: 3})
				cell, data, read := c.Dial(), pattern(1, count*each), "v"
				create(t, cell, "v", 64*count*each, 2, 1)
				for i := range count {
					v := open(t, cell, "v", writing)
					write(t, v, data[i*each:][:each], int64(64*i*each)) // too far apart to be reordered
					closed(t, v)
				}
				if n := countSegments(t, c, "v", 2); n.data < count {
					t.Fatalf("%+v after %d writers", n, count)
				}
				switch state {
				case "open":
					open(t, cell, "v", writing)
				case "snapshot":
					read = "v@s"
					succeeds(t, errOf(cell.CreateSnapshots(t.Context(), read)))
				}
				time.Sleep(time.Minute) // on fake time
				if n := countSegments(t, c, "v", 2); n.data > backpressure.SmallSegments {
					t.Errorf("%d segments hold %d bytes", n.data, len(data))
				}
				v := open(t, cell, read, client.OpenOptions{})
				for i := range count {
					holds(t, v, data[i*each:][:each], int64(64*i*each))
				}
			})
		})
	}
}

func TestAWriterThatNeverMergesIsPacedAndThenStoppedUntilTheCellMerges(t *testing.T) {
	long(t)
	bubble(t, func(t *testing.T) {
		const most = 3000
		c := start(t, Options{Chunkds: 2, Client: unattended})
		cell, written, paced := c.Dial(), 0, 0
		create(t, cell, "v", 2*most*block, 1, 1)
		addSegment := func() (time.Duration, error) { // of fake time
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			began, v := time.Now(), open(t, cell, "v", writing)
			_, err := v.WriteAtContext(ctx, pattern(1, block), int64(written*block))
			return time.Since(began), errors.Join(err, v.CloseContext(ctx))
		}
		for ; written < most; written++ {
			took, err := addSegment()
			if err != nil {
				t.Logf("after %d segments, of which %d were paced: %v", written, paced, err)
				break
			}
			if took >= time.Second {
				paced++
			}
		}
		if written < 1000 || written == most || paced == 0 {
			t.Fatalf("%d tiny segments were granted, and %d of them were paced", written, paced)
		}
		nextSegment(t, c, cell, "another")

		c.Within(10*time.Minute, "the cell merges the segments", func() error {
			if n := countSegments(t, c, "v", 1); n.data > written/2 {
				return fmt.Errorf("%+v", n)
			}
			return nil
		})
		time.Sleep(30 * time.Second)
		if took, err := addSegment(); err != nil || took >= time.Second {
			t.Errorf("a write takes %v after the segments were merged: %v", took, err)
		}
		holds(t, open(t, cell, "v", client.OpenOptions{}), bytes.Repeat(pattern(1, block), written+1), 0)
	})
}
