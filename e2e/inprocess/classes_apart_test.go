package inprocess

import (
	"testing"

	"strake/client"
)

// TestClassesOfOneClientShareNoConnection: else a read waits behind the payload of its
// own process's checkpoint.
func TestClassesOfOneClientShareNoConnection(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 2})
		cell := c.Dial()
		create(t, cell, "v", mib, 1, 1)
		v := open(t, cell, "v", client.OpenOptions{Write: true, Class: "checkpoint"})
		defer closed(t, v)
		write(t, v, pattern(1, block), 0)
		flush(t, v)
		connections := func() (n int) {
			for _, s := range c.Chunkds {
				s.data.mu.Lock()
				n += len(s.data.conns)
				s.data.mu.Unlock()
			}
			return n
		}
		before := connections()
		if _, err := v.ReadIn(t.Context(), "inference", make([]byte, block), 0); err != nil {
			t.Fatal(err)
		}
		if connections() == before {
			t.Error("the read went over a connection of the writes")
		}
	})
}

// TestVolumesOfOneClientAreCountedApart, though they share its connections.
func TestVolumesOfOneClientAreCountedApart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 2, Direct: true})
		cell := c.Dial()
		for _, name := range []string{"a", "b"} {
			create(t, cell, name, mib, 1, 1)
			v := open(t, cell, name, writing)
			write(t, v, pattern(1, block), 0)
			closed(t, v)
		}
		servers, err := cell.Figures(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		written := map[uint64]uint64{}
		for _, s := range servers {
			for _, v := range s.Volumes {
				written[v.Volume] += v.WroteBytes
			}
		}
		volumes, err := cell.Volumes(t.Context(), "", false)
		if err != nil || len(volumes) != 2 {
			t.Fatal(volumes, err)
		}
		for _, v := range volumes {
			if written[v.ID] < 2*block {
				t.Errorf("volume %d wrote a block and its parity; bytes by volume: %v", v.ID, written)
			}
		}
	})
}
