package inprocess

import (
	"testing"
	"time"

	"strake/client"
)

// The leader records a segment before it has the chunk servers create its shards.
func TestAReaderOpensAVolumeWhoseWriterIsGettingSegments(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3})
		cell, other := c.Dial(), c.Dial()
		create(t, cell, "v", mib, 2, 1)
		for _, s := range c.Chunkds {
			s.control.pause()
			defer s.control.resume()
		}
		open(t, cell, "v", client.OpenOptions{Write: true}).WriteAsync(pattern(1, 4096), 0)
		time.Sleep(100 * time.Millisecond) // on fake time
		holds(t, open(t, other, "v", client.OpenOptions{}), make([]byte, 4096), 0)
	})
}
