package compat

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"strake/client/dataset"
	"strake/e2e/release"
)

func TestAnIndexOfSamplesPassesBetweenReleases(t *testing.T) {
	eachRelease(t, release.OldestPeer, func(t *testing.T, old baseline, current build) {
		c, dir := startOldCell(t, old, current), t.TempDir()
		for name, data := range map[string]string{"a.jsonl": "1\n2\n", "b.json": "[\n]\n", "part-0": "x\n", "README.txt": "about\n"} {
			must(t, os.WriteFile(filepath.Join(dir, name), []byte(data), 0o644))
		}
		must(t, os.Chmod(dir, 0o700))
		wantSamples := func(name string, want int64) {
			t.Helper()
			for _, binary := range []string{c.old, c.current} {
				var info dataset.Info
				must(t, json.Unmarshal([]byte(c.run(binary, "dataset verify %s -o json", name)), &info))
				if info.Samples != want {
					t.Errorf("%s finds %d samples in %s, want %d", binary, info.Samples, name, want)
				}
			}
		}
		c.run(c.old, "dataset import text@v1 %s --lines part-*", dir)
		wantSamples("text@v1", 4)
		c.run(c.current, "dataset import text@v2 --base text@v1 %s --lines part-* --decompress", dir)
		wantSamples("text@v2", 3) // The README is no longer a sample.
		c.run(c.old, "dataset import text@v3 --base text@v2 --exclude README.txt")
		wantSamples("text@v3", 3)
	})
}
