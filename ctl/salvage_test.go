package ctl

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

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

func TestListingsMarkLostSnapshots(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := lossCell(t)
		c.says("snapshot create v@empty", 0)
		_, seg := c.imported("v", 1)
		c.says("tag create v@t", 0)
		c.says("snapshot ls v", 0, "!unreadable")
		for _, p := range seg.Placements[3:] {
			c.down(c.at(layout.ServerID(p.Server)))
		}
		c.comesToSay("status", 2, "3 down")
		c.says("snapshot ls v", 0, "tag (unreadable)", "!snapshot (unreadable)")
		c.says("tag ls v -o json", 0, `"lost": true`)
		c.says("snapshot show v@t", 0, "tag (unreadable)")
	})
}

func TestSalvageFindsDataWithoutTheMap(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := lossCell(t), t.Context()
		cell, err := client.Dial(ctx, client.Config{Network: testNet, Addresses: c.address, Internal: client.InternalConfig{MapHeaders: 1}})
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
			must(t, vol.Flush(ctx))
			time.Sleep(time.Second) // of the bubble's clock, for a map root
			must(t, vol.Close())
			return content
		}
		old := overwrite(1)
		c.says("snapshot create v@s", 0)
		c.says("volume clone v@s w", 0)
		current := overwrite(2)
		var pages []*pb.Segment
		c.eventually("the map segments are finalized", func() string {
			r, err := pb.NewMetaClient(c.caller.Leader()).ListSegments(ctx, &pb.ListSegmentsRequest{Volume: 1})
			must(t, err)
			pages = slices.DeleteFunc(r.Segments, func(s *pb.Segment) bool { return !s.Map || s.GetSeal().GetLastSeq() == 0 })
			if len(pages) == 0 || slices.ContainsFunc(pages, func(s *pb.Segment) bool { return !s.Finalized }) {
				return fmt.Sprint("they are ", pages)
			}
			return ""
		})
		for _, s := range pages {
			for i, shard := range s.Seal.Shards {
				must(t, os.WriteFile(c.shardFile(s, i), bytes.Repeat([]byte{0xff}, int(shard.Length)), 0))
			}
		}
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

func TestSalvageFindsOverwritesThatOutliveAllParity(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := lossCell(t)
		c.imported("v", 9)
		_, seg := c.imported("v", 1)
		c.says("snapshot create v@s", 0)
		for _, p := range seg.Placements[3:] {
			c.down(c.at(layout.ServerID(p.Server)))
		}
		c.comesToSay("status", 2, "3 down")
		for _, name := range []string{"v", "v@s"} {
			file := t.TempDir() + "/out"
			c.says("volume export "+name+" "+file+" --salvage", 1)
			got, err := os.ReadFile(file)
			must(t, err)
			if zeros := bytes.Count(got[:3<<20], []byte{0}); zeros > 0 {
				t.Errorf("%s: of the 3 MiB that survive, %d bytes are zeros", name, zeros)
			}
		}
	})
}
