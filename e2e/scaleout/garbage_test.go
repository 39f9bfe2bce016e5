package scaleout

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"strake/client"
	"strake/internal/skiptest"
)

// TestRelocationReport is a part of `make bench-scale`. A writer at full speed keeps one MiB in four, so
// no segment dies by itself. To free as much as such a writer takes, the collector must move a third of its rate.
func TestRelocationReport(t *testing.T) {
	if !*report {
		skiptest.RunBy(t, "bench-scale")
	}
	synctest.Test(t, func(t *testing.T) {
		// The links are slowed so much that half of the writes outlast the collector's interval.
		const size, slowdown = 3 * gib / 2, 128
		c, ctx := startFilledCell(t, wideCell, 2*size, 16*mib, slowdown), t.Context()
		node := c.node()
		_, err := node.CreateVolume(ctx, "v", client.VolumeOptions{Size: 2 * size, K: dataShards, M: parityShards})
		c.must(err)
		v, err := node.Open(ctx, "v", client.OpenOptions{Write: true})
		c.must(err)
		write := func(p []byte, at int64) error {
			p[0] = 1
			_, err := v.WriteAt(p, at/4)
			return err
		}
		c.must(deep.each(0, size, write))
		began, before := time.Now(), v.Stats().Relocated
		c.must(deep.each(size, 2*size, write))
		perByte := slowdown / time.Since(began).Seconds() / 1e6
		fmt.Printf("\nSimulated: beside a writer of %.0f MB/s, its garbage collector moves %.0f MB/s\n", size*perByte, float64(v.Stats().Relocated-before)*perByte)
		c.must(v.Close())
	})
}
