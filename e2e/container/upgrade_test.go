package container_test

import (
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
	old, fight := startLoadOf(t, c, previous.Loader), startFightOf(t, c, previous.Loader)
	replaceAll(t, c, old, now.Strake, c.Metas, c.Chunkds)
	old.end() // and this build's client reads what it wrote
	startLoad(t, c).end()
	fight.progress(t, 4)
	fight.check(t)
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
