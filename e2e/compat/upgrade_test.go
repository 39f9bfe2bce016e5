package compat

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"strake/e2e/release"
	"strake/internal/version"
)

// fill uses the release to store one of everything, and returns the digest of base@v1.
func (c *cell) fill() (digest string) {
	c.run(c.old, "class add nightly --weight 20")
	c.create(c.old, "base", "")
	c.write(c.old, "base", 0, 5*mib+123)
	c.snapshot(c.old, "snapshot", "base@first")
	c.write(c.old, "base", mib+1, 70_000)
	c.snapshot(c.old, "tag", "base@v1")
	c.run(c.old, "tag hold base@v1 --by job")
	digest = c.digest(c.old, "base@v1")
	c.want["base@"+digest] = c.want["base@v1"]
	c.write(c.old, "base", 7*mib, 4096)

	c.clone(c.old, "base@first", "clone")
	c.write(c.old, "clone", 2*mib, mib)
	c.snapshot(c.old, "snapshot", "clone@second")
	c.clone(c.old, "clone@second", "nested")
	c.write(c.old, "nested", 100, 100)

	c.create(c.old, "team/narrow", "--k 2 --m 1 --class nightly")
	c.write(c.old, "team/narrow", 0, mib)
	c.create(c.old, "removed", "")
	c.write(c.old, "removed", 0, 8192)
	c.run(c.old, "volume rm removed --yes")
	return digest
}

// checkUpgraded checks what fill stored with each client, then changes it with each.
func (c *cell) checkUpgraded(digest string) {
	clients := c.clients()
	c.run(c.current, "volume undelete removed")
	c.verify(clients)
	for i, binary := range clients {
		if got := c.digest(binary, "base@v1"); got != digest {
			c.t.Errorf("%s shows digest %s for base@v1, want %s", filepath.Base(binary), got, digest)
		}
		c.run(binary, "tag verify base@v1")
		if result := c.try(binary, "snapshot rm base@v1 --yes"); result.Code != 1 {
			c.t.Errorf("removing a held tag: exit code %d, want 1", result.Code)
		}
		tag := fmt.Sprintf("clone@after-%d", i)
		c.write(binary, "clone", i*mib+5, mib)
		c.snapshot(binary, "tag", tag)
		c.want["clone@"+c.digest(binary, tag)] = c.want[tag]
		for _, verifier := range clients {
			c.run(verifier, "tag verify %s", tag)
		}
	}
	c.run(c.current, "snapshot rollback base@first --yes")
	c.want["base"] = c.want["base@first"]
	c.verify(clients)
}

// TestACrashedCellOfTheReleaseOpens kills a writer and every server, so the current build must replay the
// release's logs and recover its volume. The state still lists the release's servers and sessions.
func TestACrashedCellOfTheReleaseOpens(t *testing.T) {
	eachRelease(t, release.First, crashAndUpgrade)
}

func crashAndUpgrade(t *testing.T, old baseline, current build) {
	c := startOldCell(t, old, current)
	digest := c.fill()
	checks := c.storeCases()
	c.killWriter("killed")
	c.crashInto(c.current)
	c.eventually(func() bool { return strings.Contains(c.run(c.current, "volume show killed -o json"), `"idle"`) })
	for _, check := range checks {
		check()
	}
	c.checkUpgraded(digest)
	c.finalize("")

	// The current build decodes the release's parity.
	must(t, c.Chunkds[0].Kill())
	must(t, c.Chunkds[3].Kill())
	c.verify([]string{c.current}, "base@v1", "nested", "killed")
}

func TestAStoppedCellOfTheReleaseOpens(t *testing.T) {
	eachRelease(t, release.First, func(t *testing.T, old baseline, current build) {
		c := startOldCell(t, old, current)
		digest := c.fill()
		c.stopInto(c.current)
		if s := c.status(); s.FormatLevel < uint32(version.Base) || s.RollbackTo != "0.6.0" {
			t.Errorf("before finalizing, the status is %+v", s)
		}
		c.finalize("")
		c.checkUpgraded(digest)
	})
}

// TestARollingUpgradeServesOldAndNewClients replaces one server at a time,
// metadata servers first. Both clients read and write at every step, and after the cell is finalized.
func TestARollingUpgradeServesOldAndNewClients(t *testing.T) {
	eachRelease(t, release.OldestPeer, rollUpgrade)
}

func rollUpgrade(t *testing.T, old baseline, current build) {
	c := startOldCell(t, old, current)
	digest := c.fill()
	both := []string{c.current, c.old}
	c.verify([]string{c.current}, "base", "base@"+digest, "nested")
	c.run(c.current, "tag verify base@v1")
	before := c.outputs(c.old)
	c.compareOutputs("the current client and release servers", before, c.outputs(c.current))

	for i, p := range slices.Concat(c.Metas, c.Chunkds) {
		c.replace(c.current, p)
		for j, binary := range both {
			c.write(binary, "nested", (2*i+j)*300_000, 200_000)
		}
		c.verify(both, "nested")
		if i == 1 { // with metadata servers of both builds
			c.snapshot(c.current, "tag", "nested@mixed")
			c.digest(c.old, "nested@mixed")
		}
	}
	// Every release leaves out "finalized" while that is false, as it is after an upgrade that adds a format level.
	c.compareOutputs("the release client and current servers", before, c.outputs(c.old), ".finalized")
	c.compareOutputs("the current client and current servers", before, c.outputs(c.current), ".finalized")
	c.finalize("")
	c.compareOutputs("the release client and a finalized cell", before, c.outputs(c.old))
	c.compareOutputs("the current client and a finalized cell", before, c.outputs(c.current))
	c.checkUpgraded(digest)
}

func TestAReleasesLeaderDoesNotPassAServerThatHasJustStopped(t *testing.T) {
	eachRelease(t, release.OldestPeer, func(t *testing.T, old baseline, current build) {
		c := startOldCellOf(t, old, current, 1, 2)
		server := c.Chunkds[0]
		c.replace(c.current, server)
		must(t, c.WaitComplete(t.Context()))
		must(t, server.Stop())
		if result := c.try(c.current, "status"); result.Code == 0 {
			t.Errorf("status exits with 0:\n%s", result.Stdout)
		}
	})
}
