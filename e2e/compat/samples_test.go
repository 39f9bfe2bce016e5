package compat

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"strake/client/dataset"
	"strake/e2e/release"
)

func TestReleasesIgnoreAndNeverOutdateAnIndexOfSamples(t *testing.T) {
	eachReleaseBetween(t, release.Fifth, release.Fifth, func(t *testing.T, old baseline, current build) {
		c, dir := startOldCell(t, old, current), t.TempDir()
		write := func(lines string) { must(t, os.WriteFile(filepath.Join(dir, "a.jsonl"), []byte(lines), 0o644)) }
		check := func(name, lines string, samples int64) {
			t.Helper()
			c.run(c.old, "dataset verify %s", name)
			var info dataset.Info
			must(t, json.Unmarshal([]byte(c.run(c.current, "dataset verify %s -o json", name)), &info))
			if got := c.run(c.old, "dataset cat %s a.jsonl", name); got != lines || info.Samples != samples {
				t.Errorf("%s has %q and %d samples, want %q and %d", name, got, info.Samples, lines, samples)
			}
		}
		write("1\n2\n3\n")
		c.run(c.current, "dataset import text@v1 %s --index", dir)
		c.digest(c.old, "text@v1")
		check("text@v1", "1\n2\n3\n", 3)

		store := c.startStore()
		c.run(c.old, "archive create text@v1 %s", store)
		c.run(c.old, "archive restore text@v1 %s --as restored", store)
		check("restored@v1", "1\n2\n3\n", 3)

		write("12\n34\n") // The file keeps its size and its place, but its lines move.
		c.run(c.old, "dataset import text@v2 %s", dir)
		c.run(c.old, "dataset import restored@v2 --base restored@v1 %s", dir)
		for _, volume := range []string{"text", "restored"} {
			check(volume+"@v2", "12\n34\n", 0)
			c.run(c.current, "dataset import %s@v3 --base %[1]s@v2 --index", volume)
			check(volume+"@v3", "12\n34\n", 2)
		}
	})
}

func TestAnIndexOfSamplesPassesBetweenReleases(t *testing.T) {
	eachRelease(t, release.Sixth, func(t *testing.T, old baseline, current build) {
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
