package ctl

import (
	"bytes"
	"context"
	"os"
	"testing"

	"strake/client"
	"strake/internal/layout"
	"strake/proto/pb"
)

func TestSalvageKeepsDataShardsThatOutliveAllParity(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := lossCell(t)
		content, seg := c.imported("v", 1)
		c.says("snapshot create v@s", 0)
		c.says("volume clone v@s w", 0)
		for _, p := range seg.Placements[3:] {
			c.down(c.at(layout.ServerID(p.Server)))
		}
		c.comesToSay("status", 2, "3 down")
		for _, name := range []string{"v", "v@s", "w"} {
			c.salvaged(name, content, 0, 1<<20)
		}
	})
}

func TestSalvageFindsDataWithoutTheMap(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := lossCell(t), t.Context()
		cell, err := client.Dial(ctx, client.Config{Network: testNet, Addresses: c.address, Tuning: client.Tuning{MapHeaders: 1}})
		must(t, err)
		defer cell.Close()
		const blocks = 8192
		c.says("volume resize v --size 32MiB", 0)
		overwrite := func(version byte) []byte {
			vol, err := cell.Open(ctx, "v", client.OpenOptions{Write: true})
			must(t, err)
			content := make([]byte, blocks*layout.BlockSize)
			for i := 0; i < blocks; i += 2 { // more extents than a root holds
				block := content[i*layout.BlockSize:][:layout.BlockSize]
				block[0], block[1] = version, byte(i/2)
				vol.WriteAsync(block, int64(i)*layout.BlockSize)
			}
			must(t, vol.Close())
			return content
		}
		old := overwrite(1)
		c.says("snapshot create v@s", 0)
		c.says("volume clone v@s w", 0)
		current := overwrite(2)
		must(t, c.caller.Do(ctx, func(ctx context.Context, m pb.MetaClient) error {
			r, err := m.ListSegments(ctx, &pb.ListSegmentsRequest{Volume: 1})
			for _, s := range r.GetSegments() {
				for shard := 0; s.Map && shard < len(s.GetSeal().GetShards()); shard++ {
					must(t, os.WriteFile(c.shardFile(s, shard), bytes.Repeat([]byte{0xff}, int(s.Seal.Shards[shard].Length)), 0))
				}
			}
			return err
		}))
		for name, want := range map[string][]byte{"v": current, "v@s": old, "w": old} {
			s, err := cell.Salvage(ctx, name, "")
			must(t, err)
			got := make([]byte, len(want))
			if _, err := s.Read(ctx, got, 0); err != nil || !bytes.Equal(got, want) || s.Cut == nil {
				t.Errorf("%s: %v; all data: %v; marked as uncertain: %v", name, err, bytes.Equal(got, want), s.Cut != nil)
			}
			must(t, s.Close())
		}
	})
}
