package compat

import (
	"slices"
	"strings"
	"testing"

	"strake/e2e/release"
)

// refusesRollback checks that the release does not run on the state of the only metadata server.
func (c *cell) refusesRollback() {
	c.t.Helper()
	meta := c.Metas[0]
	must(c.t, meta.Stop())
	c.install(c.old)
	must(c.t, meta.Restart())
	meta.MayExit()
	<-meta.Ended()
	if log := meta.Tail(5); !strings.Contains(log, "version") {
		c.t.Errorf("the release's metadata server ended for another reason than the version:\n%s", log)
	}
	c.install(c.current)
	must(c.t, meta.Restart())
	must(c.t, c.WaitHealthy(c.t.Context()))
}

// TestARollbackLosesNothingUntilTheCellIsFinalized kills the upgraded servers, so that the release
// must replay their logs. It then upgrades again while one chunk server is away.
func TestARollbackLosesNothingUntilTheCellIsFinalized(t *testing.T) {
	eachRelease(t, release.Latest, func(t *testing.T, old baseline, current build) {
		c := startOldCellOf(t, old, current, 1, 4)
		both := []string{c.current, c.old}
		c.create(c.old, "data", "--k 2 --m 1")
		c.write(c.old, "data", 0, 3*mib)
		c.replace(c.current, c.Metas...)
		c.refusesToFinalize(c.Chunkds[0].Addr)
		c.replace(c.current, c.Chunkds...)

		c.write(c.current, "data", mib, 5*mib)
		c.snapshot(c.current, "tag", "data@new")
		c.digest(c.current, "data@new")
		c.clone(c.current, "data@new", "clone")
		c.write(c.current, "clone", 100, 5000)
		local := t.TempDir()
		c.run(c.current, "fs create files --size 1GiB --k 2 --m 1")
		m := c.mount(c.current, "files")
		m.addFiles(local, "new")
		m.unmount()
		c.importOnAnEarlierBase("copied")
		c.finalize("--dry-run")
		if s := c.status(); s.Finalized || s.RollbackTo != "0.6.0" || len(s.FeaturesOff) == 0 {
			t.Errorf("before finalizing, the status is %+v", s)
		}

		c.crashInto(c.old)
		c.run(c.old, "dataset verify copied@v3")
		c.verify(both)
		c.run(c.old, "tag verify data@new")
		c.write(c.old, "clone", mib, 70_000)
		m = c.mount(c.old, "files")
		m.expect(describeTree(t, local))
		m.unmount()

		c.finalizeWithoutOneServer()
		for i, binary := range both {
			c.write(binary, "data", i*mib+7, 2*mib)
		}
		c.refusesRollback()
		c.verify(both)
	})
}

// refusesToFinalize checks that finalizing fails, and names a server.
func (c *cell) refusesToFinalize(address string) {
	c.t.Helper()
	if result := c.try(c.current, "cell finalize"); result.Code != 1 || !strings.Contains(result.Stderr, address) {
		c.t.Fatalf("cell finalize: exit code %d, want 1 and the name %s\n%s", result.Code, address, result.Stderr)
	}
}

// finalizeWithoutOneServer upgrades and finalizes the cell, but for a chunk server that then returns with the release.
func (c *cell) finalizeWithoutOneServer() {
	away := c.Chunkds[0]
	c.replace(c.current, slices.Concat(c.Metas, c.Chunkds[1:])...)
	must(c.t, away.Stop())
	c.eventually(func() bool {
		return strings.Contains(c.try(c.current, "cell finalize").Stderr, "are down: 1 at "+away.Addr)
	})
	c.finalize("--skip-absent")

	c.install(c.old)
	must(c.t, away.Restart())
	s := c.status()
	named := slices.ContainsFunc(s.Warnings, func(w string) bool { return strings.Contains(w, "older release") && strings.Contains(w, away.Addr) })
	if !s.Finalized || s.RollbackTo != "" || len(s.FeaturesOff) > 0 || !named {
		c.t.Errorf("with an old server in a finalized cell, the status is %+v", s)
	}
	c.finalize("") // Repeating it is harmless.
}
