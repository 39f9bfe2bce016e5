package compat

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"strake/client/dataset"
	"strake/e2e/release"
)

// importOnAnEarlierBase imports two different versions of 1 MiB, and v3 with the base v1. It returns the bytes written for v3.
func (c *cell) importOnAnEarlierBase(volume string) int64 {
	file := filepath.Join(c.t.TempDir(), "file")
	for _, tag := range []string{"v1", "v2"} {
		must(c.t, os.WriteFile(file, bytes.Repeat([]byte(tag), mib/2), 0o644))
		c.run(c.current, "dataset import %s@%s %s", volume, tag, file)
	}
	var result dataset.ImportResult
	must(c.t, json.Unmarshal([]byte(c.run(c.current, "dataset import %s@v3 --base %[1]s@v1 -o json", volume)), &result))
	c.digest(c.current, volume+"@v3")
	return result.WrittenBytes
}

func TestReleasesUseAVersionThatSharesAnEarlierBase(t *testing.T) {
	eachRelease(t, release.OldestPeer, func(t *testing.T, old baseline, current build) {
		c := startOldCellOf(t, old, current, 1, 3)
		c.replace(c.current, c.Metas...)
		c.importOnAnEarlierBase("copied")
		c.replace(c.current, c.Chunkds...)
		c.finalize("")
		if written := c.importOnAnEarlierBase("d"); written > mib/8 {
			t.Errorf("the import wrote %d bytes", written)
		}
		c.run(c.old, "dataset rm d@v1 --yes")
		c.run(c.old, "dataset verify d@v3")
		if got := c.run(c.old, "dataset cat d@v3 file"); got != string(bytes.Repeat([]byte("v1"), mib/2)) {
			t.Errorf("the file begins with %.8q, and differs from that of v1", got)
		}
		c.run(c.old, "dataset import d@v4 testdata")
		c.run(c.current, "dataset verify d@v4")
	})
}
