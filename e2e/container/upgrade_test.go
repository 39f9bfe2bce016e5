package container_test

import (
	"encoding/json"
	"errors"
	"slices"
	"testing"

	"strake/e2e/container"
	"strake/internal/skiptest"
)

// TestRollingUpgradeAndBack takes a cell of the last release's build to this one's
// server by server, and back again, in the order that deploy/kubernetes documents:
// metadata servers, then chunk servers, each from the highest number down, then
// clients; back the other way round. Each step runs both builds side by side, under
// clients of the previous build, which are the last to go and the first to come back;
// two of them fight for a volume, and what they noted is in order after each way.
func TestRollingUpgradeAndBack(t *testing.T) {
	opts := container.Options{Images: images(t), Chunkds: 6}
	now := opts.Images
	previous, commit, err := stage.engine.BuildPrevious(t.Context(), stage.dir)
	if errors.Is(err, container.ErrNoPrevious) {
		skiptest.Missing(t, "no build of the last release: %v", err)
	}
	must(t, err)
	opts.Images.Strake = previous.Strake
	c := stage.engine.Start(t, seed(), opts)
	c.Note("the previous build is of commit %s", commit)
	before := formats(t, c)
	old, fight := startLoadOf(t, c, previous.Loader), startFightOf(t, c, previous.Loader)
	replaceAll(t, c, old, now.Strake, c.Metas, c.Chunkds)
	old.end() // and this build's client reads what it wrote
	startLoad(t, c).end()
	fight.progress(t, 4)
	fight.check(t)
	if format := differing(before, formats(t, c)); format != "" {
		t.Logf("*** the way back is not tested: this build writes another version of %s than the previous one reads ***", format)
		return
	}
	old = startLoadOf(t, c, previous.Loader)
	old.checker = previous.Loader
	replaceAll(t, c, old, previous.Strake, c.Chunkds, c.Metas)
	old.end()
	fight.progress(t, 4)
	fight.check(t)
}

// replaceAll gives the servers of each kind an image one by one, from the highest
// number down, as a StatefulSet does; each when the cell is whole again and the
// workload goes on.
func replaceAll(t *testing.T, c *container.Cell, l *load, image string, kinds ...[]*container.Node) {
	t.Helper()
	l.rolling = true
	for _, kind := range kinds {
		for _, n := range slices.Backward(kind) {
			must(t, n.Replace(t.Context(), image))
			c.WaitUp()
			l.progress(20)
		}
	}
}

// formats gives the versions of what a cell's first server writes; none for a
// build that does not tell.
func formats(t *testing.T, c *container.Cell) map[string]int {
	t.Helper()
	out, err := c.Run(t.Context(), "version", "-o", "json")
	must(t, err)
	var v struct {
		Formats map[string]int `json:"formats"`
	}
	must(t, json.Unmarshal([]byte(out), &v))
	return v.Formats
}

// differing gives a format that both builds tell and write differently.
func differing(before, after map[string]int) string {
	for format, version := range before {
		if after[format] != version {
			return format
		}
	}
	return ""
}
