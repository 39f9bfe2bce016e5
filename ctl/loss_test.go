package ctl

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"strake/client"
	"strake/ctl/cli"
	"strake/ctl/commands/volumecmd"
	"strake/internal/layout"
	"strake/proto/pb"
)

// unlike runs a command line and tells how it differs from an exit code and from texts
// that it is to print, or with a leading ! is not to.
func (c *upkeepCell) unlike(line string, code int, wants ...string) string {
	out, bad, got := run(append(strings.Fields(line), "--cell", c.address)...)
	ok := got == code
	for _, want := range wants {
		text, not := strings.CutPrefix(want, "!")
		ok = ok && strings.Contains(out+bad, text) != not
	}
	if ok {
		return ""
	}
	return fmt.Sprintf("%s: exit %d, want %d and %q:\n%s%s", line, got, code, wants, out, bad)
}

func (c *upkeepCell) says(line string, code int, wants ...string) {
	c.t.Helper()
	if why := c.unlike(line, code, wants...); why != "" {
		c.t.Error(why)
	}
}

func (c *upkeepCell) comesToSay(line string, code int, wants ...string) {
	c.t.Helper()
	c.eventually(line, func() string { return c.unlike(line, code, wants...) })
}

// imported writes one full stripe of 4+2 into a volume, in a segment of its own, and
// gives its bytes and that segment once it is finalized.
func (c *upkeepCell) imported(name string, fill byte) (content []byte, seg *pb.Segment) {
	c.t.Helper()
	content, file := bytes.Repeat([]byte{fill}, 4<<20), filepath.Join(c.t.TempDir(), "in")
	must(c.t, os.WriteFile(file, content, 0o644))
	c.says("volume import --yes "+name+" "+file, 0)
	c.eventually("its segment is finalized", func() string {
		must(c.t, c.caller.Do(c.t.Context(), func(ctx context.Context, m pb.MetaClient) error {
			r, err := m.OpenVolume(ctx, &pb.OpenVolumeRequest{Name: name})
			for _, s := range r.GetSegments() {
				if s.GetSeal().GetLastSeq() >= seg.GetSeal().GetLastSeq() {
					seg = s
				}
			}
			return err
		}))
		if seg.GetFinalized() {
			return ""
		}
		return seg.String()
	})
	return content, seg
}

// shardFile is where a shard lies.
func (c *upkeepCell) shardFile(seg *pb.Segment, shard int) string {
	c.t.Helper()
	for _, file := range c.files(c.at(layout.ServerID(seg.Placements[shard].Server))) {
		if strings.HasPrefix(filepath.Base(file), fmt.Sprintf("%016x", seg.Id)) {
			return file
		}
	}
	c.t.Fatalf("shard %d/%d has no file", seg.Id, shard)
	return ""
}

// salvaged wants a copy from an offset on that fails, has zeros where it says, so many,
// and the content elsewhere.
func (c *upkeepCell) salvaged(name string, content []byte, offset int, lost int64) (r volumecmd.CopyResult) {
	c.t.Helper()
	file := filepath.Join(c.t.TempDir(), "out")
	out, bad, code := run("volume", "export", name, file, "--salvage", "--offset", fmt.Sprint(offset), "-o", "json", "--cell", c.address)
	if json.Unmarshal([]byte(out), &r) != nil || code != cli.ExitFailed || r.Complete {
		c.t.Fatalf("salvage of %s: exit %d: %s%s", name, code, out, bad)
	}
	want, listed := bytes.Clone(content), int64(0)
	for _, s := range r.Unreadable {
		clear(want[s.Offset:][:s.Bytes])
		listed += s.Bytes
	}
	got, err := os.ReadFile(file)
	if same := bytes.Equal(got, want[offset:]); err != nil || !same || listed != lost {
		c.t.Errorf("salvage of %s: %v; as listed: %v; want %d bytes unreadable: %s", name, err, same, lost, out)
	}
	return r
}

func lossCell(t *testing.T) *upkeepCell {
	t.Helper()
	c := newUpkeepCell(t, 6)
	c.says("volume create v --size 4MiB", 0)
	return c
}

// TestLossIsToldAndHasAWayOut takes the steps of docs/guides/salvage.md#salvage-a-volume.
func TestLossIsToldAndHasAWayOut(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := lossCell(t)
		content, seg := c.imported("v", 1)
		c.says("snapshot create v@s", 0)
		c.says("volume clone v@s w", 0)
		c.says("volume create sound --size 4MiB", 0)
		gone := seg.Placements[2:5] // two data shards and one of parity
		for _, p := range gone {
			c.down(c.at(layout.ServerID(p.Server)))
		}
		c.comesToSay("status", 2, "3 down", "in volumes v, w\n  bring back chunk servers",
			"!has lost", "unreadable while too many shards are offline", "\n  only if that is impossible:\n    1. save what can be read: strake volume export NAME FILE --salvage\n    2. remove")
		if n := c.devices("up"); n != 3 {
			t.Errorf("%d devices are up on three servers", n)
		}
		for _, name := range []string{"v", "w"} {
			way := "export " + name + " FILE --salvage"
			c.says("volume recover "+name, 1, "1 segment is unreadable", way)
			c.says("volume recover "+name+" --accept-loss-after 0 --yes", 1, way)
			c.says("volume show "+name, 0, way, "!idle")
			c.says("explain volume "+name, 0, way, "!all their shards")
			c.salvaged(name, content, 0, 2<<20)
		}
		c.says("volume export v@s "+filepath.Join(t.TempDir(), "out"), 1, "strake explain volume v\n", "!--salvage")
		c.salvaged("v@s", content, 3<<20+5, 1<<20-5)
		c.says("volume ls", 0, "unreadable", "!lost", "idle")
		c.says("volume ls -o json", 0, `"state": "lost"`)
		c.says("volume recover sound", 0, "nothing is lost")
		c.says("volume export sound - --bytes 1 --salvage", 0)
		c.says(fmt.Sprint("device replace --yes --at-risk ", gone[0].Device), 1, "--salvage")
		c.says(fmt.Sprint("server rm --yes ", gone[0].Server), 1, "--salvage")

		c.says("volume rm v --yes", 0)
		c.says("status", 2, "v (removed, --id 1)")
		c.says("volume rm v --now --yes", 0)
		c.says("status", 2, "in volume w\n")
		c.says("volume rm w --now --yes", 0)
		for _, p := range gone {
			c.join()
			c.says(fmt.Sprint("device replace --yes ", p.Device), 0)
		}
		for _, p := range gone {
			c.comesToSay(fmt.Sprint("server rm --yes ", p.Server), 0)
		}
		c.says("status", 0)
	})
}

func TestRotCostsASalvageItsBlocksAloneAndBlamesNoServer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := lossCell(t)
		content, seg := c.imported("v", 1)
		for shard := range 3 {
			f, err := os.OpenFile(c.shardFile(seg, shard), os.O_WRONLY, 0)
			must(t, err)
			for _, at := range []int64{0, 300 << 10, 1<<20 - 10} { // both ends of a unit, too
				_, err = f.WriteAt([]byte("rot"), at)
				must(t, err)
			}
			must(t, f.Close())
		}
		c.salvaged("v", content, 0, 9*layout.BlockSize)
		c.says("status", 2, "1 unreadable", "1 segment has lost", "damaged", "--salvage", "!bring")
		c.says("explain volume v", 0, "damaged", "!bring")
		c.says("rebuild status", 0, "!bring")
		c.says("volume rm v --now --yes", 0)
		c.comesToSay("status", 0)
	})
}

func TestSalvageEndsWhereTheLogCannotBeListed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := lossCell(t)
		content, before := c.imported("v", 1)
		_, seg := c.imported("v", 2)
		c.says("snapshot create v@s", 0)
		for shard := 3; shard < 6; shard++ {
			i := c.at(layout.ServerID(seg.Placements[shard].Server))
			file := c.shardFile(seg, shard)
			c.down(i)
			must(t, os.Remove(file))
		}
		for i, s := range c.chunkds {
			if s == nil {
				must(t, c.up(i, slog.New(slog.DiscardHandler)))
			}
		}
		c.says("volume clone v@s w", 0)
		for _, name := range []string{"v", "v@s", "w"} {
			if r := c.salvaged(name, content, 0, 0); r.Cut == nil || *r.Cut != before.Seal.LastSeq {
				t.Errorf("%s is copied as of %v, want seq %d", name, r.Cut, before.Seal.LastSeq)
			}
		}
	})
}

func TestNoStepIsAdvisedThatTheCellRefuses(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := lossCell(t)
		c.imported("v", 1)
		c.says("server rm 1", 1, "is up", "add servers first", "!--yes")
		c.says("device replace 1", 1, "add servers first", "--at-risk", "!--yes")
		c.says("device replace 1 --at-risk", 1, "add --yes", "!drain")
		c.join()
		c.says("server rm 1", 1, "drain it", "!add")
		c.says("device replace 1", 1, "add --yes", "device drain")
		if n := c.devices("up"); n != 7 {
			t.Errorf("without --yes %d of 7 devices stay up", n)
		}
	})
}

func TestSalvageListsWhatALostPageOfTheMapNamed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := lossCell(t)
		cell, err := client.Dial(t.Context(), client.Config{Network: testNet, Addresses: c.address, Internal: client.InternalConfig{MapHeaders: 1}})
		must(t, err)
		defer cell.Close()
		const size = 64 << 20
		c.says("volume resize v --size 64MiB", 0)
		vol, err := cell.Open(t.Context(), "v", client.OpenOptions{Write: true})
		must(t, err)
		block := bytes.Repeat([]byte{1}, layout.BlockSize)
		var writes []*client.Completion
		for at := int64(0); at < size; at += 4 * layout.BlockSize { // more extents than a root holds
			writes = append(writes, vol.WriteAsync(block, at))
		}
		for _, w := range writes {
			must(t, w.Wait(t.Context()))
		}
		must(t, vol.Close())
		c.down(0, 1, 2, 3, 4, 5)
		c.comesToSay("status", 2, "6 down")
		c.says("volume export v "+filepath.Join(t.TempDir(), "out")+" --salvage", 1, "unreadable: ", "in 1 range ")
	})
}

func TestARepairKeepsARemovedFileThatIsTheOnlyCopy(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := lossCell(t)
		content, seg := c.imported("v", 1)
		must(t, os.Remove(c.shardFile(seg, 0))) // its server has it open
		for shard := 4; shard < 6; shard++ {
			f, err := os.OpenFile(c.shardFile(seg, shard), os.O_WRONLY, 0)
			must(t, err)
			_, err = f.WriteString("rot")
			must(t, err)
			must(t, f.Close())
		}
		c.says("scrub start", 0)
		c.comesToSay("rebuild status -o json", 0, `!"repaired_shards": 0`, `"lost_shards": 0`)
		c.comesToSay("status", 0)
		if out, bad, _ := run("volume", "export", "v", "-", "--cell", c.address); out != string(content) {
			t.Errorf("the volume reads otherwise: %s", bad)
		}
	})
}
