package ctl

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"strake/client"
)

// TestADrainEndsUnderAnIdleWriter begins with six servers, so that each has a shard of
// every segment: open, spare and map.
func TestADrainEndsUnderAnIdleWriter(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newUpkeepCell(t, 6)
		cell, err := client.Dial(t.Context(), client.Config{Network: testNet, Addresses: c.address, Internal: client.InternalConfig{MapHeaders: 2}})
		must(t, err)
		defer cell.Close()
		_, err = cell.CreateVolume(t.Context(), "v", client.VolumeOptions{Size: 1 << 20})
		must(t, err)
		vol, err := cell.Open(t.Context(), "v", client.OpenOptions{Write: true})
		must(t, err)
		var content []byte
		write := func() {
			for range 4 {
				piece := bytes.Repeat([]byte{byte(1 + len(content)>>16)}, 1<<16)
				_, err := vol.WriteAt(piece, int64(len(content)))
				must(t, err)
				content = append(content, piece...)
			}
		}
		write()
		c.eventually("an open segment, two spares and one of the map", func() string {
			if n := len(c.files(c.at(2))); n < 4 {
				return fmt.Sprintf("%d shards", n)
			}
			return ""
		})
		c.join()
		_, err = cell.ChangeServer(t.Context(), 2, client.DrainDevices)
		must(t, err)
		c.eventually("server 2 is drained", func() string {
			list, err := cell.Servers(t.Context())
			must(t, err)
			if slices.ContainsFunc(list, func(s client.ServerInfo) bool { return s.Drained }) {
				return ""
			}
			return fmt.Sprintf("%+v", list[1])
		})
		c.down(c.at(2))
		write()
		got := make([]byte, len(content))
		if _, err := vol.ReadAt(got, 0); err != nil || !bytes.Equal(got, content) {
			t.Errorf("the writer does not read what it wrote: %v", err)
		}
		must(t, vol.Close())
		c.check("v", content)
	})
}
