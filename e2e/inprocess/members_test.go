package inprocess

import (
	"context"
	"testing"

	"strake/client"
)

// Nobody is given a new address: not the writer, not the chunk servers, also when they
// start again, nor their janitors.
func TestACellOutlivesAllMetadataServersThatItBeganWith(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3})
		cell, v := volume(t, c, mib, 2, 1)
		want := pattern(1, 64<<10)
		write(t, v, want, 0)

		first := c.Metas[0]
		second := c.AddMeta(cell)
		if _, err := cell.CreateSnapshots(t.Context(), "v@s"); err != nil { // its barrier comes with a renewal
			t.Fatal(err)
		}
		for _, s := range c.Chunkds {
			c.Eventually("a chunk server has noted the members", func() error {
				f, err := s.Disk.OpenRead("METAS")
				if err != nil {
					return err
				}
				return f.Close()
			})
		}
		if err := cell.RemoveMember(t.Context(), first.address); err != nil {
			t.Fatal(err)
		}
		if err := first.Stop(); err != nil {
			t.Fatal(err)
		}

		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout/4)
		defer cancel()
		if err := v.CloseContext(ctx); err != nil {
			t.Fatal(err)
		}
		v = open(t, cell, "v", client.OpenOptions{Write: true})
		write(t, v, want, 0)
		c.Chunkds[0].Kill()
		c.Chunkds[0].Restart()
		holds(t, v, want, 0)

		cell.Abandon()
		c.Address = second.address // for the test's own questions
		finalized(t, c, "v")
	})
}
