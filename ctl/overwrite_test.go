package ctl

import (
	"bytes"
	"os"
	"strings"
	"testing"
	"time"

	"strake/client"
)

func (c copyCell) refuses(line, words string) {
	c.t.Helper()
	if _, bad, code := run(append(strings.Fields(line), "--cell", c.address)...); code != 1 || !strings.Contains(bad, words) {
		c.t.Errorf("%s: exit %d, %s; want 1 and %q", line, code, bad, words)
	}
}

func TestAnImportOverwritesDataOnlyWithYes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, first, second := newCopyCell(t), noise(8192), noise(8192)
		must(t, os.WriteFile("first", first, 0o644))
		must(t, os.WriteFile("second", second, 0o644))
		c.do("volume create v --size 24KiB")
		c.do("volume import v first --offset 8KiB")
		c.do("volume import v first")
		c.refuses("volume import v second", "--yes")
		c.refuses("volume import v second --offset 12KiB --force", "from offset 12288")
		c.do("volume import v second --offset 16KiB")
		c.do("volume import v second --yes")
		if got, _ := c.do("volume export v -"); got != string(second)+string(first)+string(second) {
			t.Error("the volume has other content than the accepted imports gave it")
		}
		must(t, os.WriteFile("short", []byte("text"), 0o644))
		c.do("volume import log short --create")
		c.do("volume import log short --offset 4")
		c.refuses("volume import log short --offset 7", "--yes")
	})
}

func TestAResumedImportChecksWhatTheVolumeHolds(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, data := newCopyCell(t), noise(40_000)
		changed := bytes.Clone(data)
		changed[9000]++
		for name, content := range map[string][]byte{"start": data[:30_001], "whole": data, "changed": changed} {
			must(t, os.WriteFile(name, content, 0o644))
		}
		c.do("volume create v --size 1MiB")
		c.refuses("volume import v whole --skip 1000 --yes", "does not hold the 1000 bytes")
		c.do("volume import v start")
		c.refuses("volume import v changed --skip 20000 --yes", "does not hold the 20000 bytes")
		c.refuses("volume import v changed --skip 5000", "from offset 9000")
		c.do("volume import v whole --skip 20000")
		if got, _ := c.do("volume export v - --bytes 40000"); got != string(data) {
			t.Error("the volume has other content than the source")
		}
		c.do("volume import v changed --skip 5000 --yes")
	})
}

// changingWriter calls change before it accepts its first bytes.
type changingWriter struct {
	got    bytes.Buffer
	change func()
}

func (w *changingWriter) Write(p []byte) (int, error) {
	if w.got.Len() == 0 {
		w.change()
	}
	return w.got.Write(p)
}

func TestAnExportShowsOneMoment(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const size = 96 << 20 // more than an export reads ahead
		c, old := newCopyCell(t), bytes.Repeat([]byte{1}, size)
		must(t, os.WriteFile("old", old, 0o644))
		c.do("volume import v old --create")
		out := &changingWriter{change: func() {
			cell, err := client.Dial(t.Context(), client.Config{Network: testNet, Addresses: c.address})
			must(t, err)
			defer cell.Close()
			v, err := cell.Open(t.Context(), "v", client.OpenOptions{Write: true})
			must(t, err)
			must(t, v.Discard(t.Context(), 0, size))
			must(t, v.Close())
			time.Sleep(2 * time.Minute) // of fake time, in which the cell frees what nothing holds
		}}
		p, bad := program(), &bytes.Buffer{}
		p.Network = testNet
		if code := p.Main([]string{"volume", "export", "v", "-", "--no-sha256", "--cell", c.address}, out, bad); code != 0 || !bytes.Equal(out.got.Bytes(), old) {
			t.Errorf("exit %d, and %d of %d bytes are old ones: %s", code, bytes.Count(out.got.Bytes(), []byte{1}), size, bad)
		}
		if list, _ := c.do("snapshot ls v"); strings.Contains(list, "export-") {
			t.Errorf("a snapshot is left: %s", list)
		}
	})
}

func TestACopyOfATenantsDataNeedsItsTenantInTheName(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCopyCell(t)
		c.do("volume create vision/v --size 1MiB")
		c.do("snapshot create vision/v@s")
		c.refuses("volume clone vision/v@s copy", "write vision/copy, or default/copy")
		c.do("volume clone vision/v@s default/copy")
		c.do("volume clone v@s copy --tenant vision")
		c.do("volume show vision/copy")
		must(t, os.WriteFile("file", []byte("text"), 0o644))
		c.do("dataset import vision/d@v1 file")
		c.refuses("dataset import derived@v1 --base vision/d@v1", "write vision/derived@v1")
		c.do("dataset import vision/derived@v1 --base vision/d@v1")
	})
}

func TestWeakeningAClonesParityNeedsYes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := copyCell{t, devTest(t, 3)}
		t.Chdir(t.TempDir())
		must(t, os.WriteFile("data", noise(70_000), 0o644))
		c.do("volume create v --size 1MiB --k 1 --m 2")
		c.do("volume import v data")
		c.do("snapshot create v@s")
		c.do("volume clone v@s clone")
		c.refuses("volume set v --k 1 --m 1", "strake volume flatten clone")
		c.do("volume set v --k 1 --m 1 --yes")
	})
}

func TestSharingNeedsYesOnlyIfItExposesEarlierData(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, secret := newCopyCell(t), noise(70_000)
		must(t, os.WriteFile("secret", secret, 0o644))
		must(t, os.WriteFile("public", noise(70_000), 0o644))
		c.do("volume import v secret --create")
		c.do("tag create v@first")
		c.do("volume import v secret --yes")
		c.do("tag create v@same")
		c.do("volume import v public --yes")
		c.do("tag create v@overwritten")
		c.do("volume clone v@overwritten clone")
		c.do("tag create clone@inherits")
		c.do("dataset import d@v1 secret")
		c.do("dataset import d@added public --base d@v1")
		c.do("dataset import d@removed public")
		for _, tag := range []string{"v@first", "v@same", "d@v1", "d@added"} {
			c.do("tag share " + tag + " --all")
		}
		for _, tag := range []string{"v@overwritten", "clone@inherits", "d@removed"} {
			c.refuses("tag share "+tag+" --all", "strake volume export "+tag)
			c.do("tag share " + tag + " --all --yes")
		}
	})
}
