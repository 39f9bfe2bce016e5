package compat

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"strake/client/archive"
	"strake/ctl/bench/localcell"
	"strake/e2e/release"
)

// archives returns the names of the complete archives in a store that begin with a prefix.
func (c *cell) archives(store, prefix string) (names []string) {
	c.t.Helper()
	var list struct{ Archives []archive.Info }
	must(c.t, json.Unmarshal([]byte(c.run(c.current, "archive ls %s -o json", store)), &list))
	for _, a := range list.Archives {
		if a.State == archive.StateComplete && strings.HasPrefix(a.Name, prefix) {
			names = append(names, a.Name)
		}
	}
	return names
}

// awaitArchive waits until a store has an archive.
func (c *cell) awaitArchive(store, name string) {
	c.eventually(func() bool { return slices.Contains(c.archives(store, name), name) })
}

// stages divides the servers so that upgrading one group after another passes through each kind of mixed cell.
func (c *cell) stages() [][]*localcell.Process {
	return [][]*localcell.Process{c.Metas[:1], c.Metas[1:], c.Chunkds[:1], c.Chunkds[1:]}
}

// sites is a cell whose policies archive to a store, and a cell that follows that store.
type sites struct {
	source, standby *cell
	store           string
	step            int64
}

// TestPoliciesAndAStandbyWorkAtEachStageOfAnUpgradeAndBack replaces the servers of both cells in step.
func TestPoliciesAndAStandbyWorkAtEachStageOfAnUpgradeAndBack(t *testing.T) {
	eachRelease(t, release.OldestPeer, func(t *testing.T, old baseline, current build) {
		c := startOldCellOf(t, old, current, 3, 2)
		s := &sites{source: c, standby: startOldCellOf(t, old, current, 3, 2), store: c.startStore()}
		c.create(c.old, "data", "")
		c.run(c.old, "policy set data --tags --to %s", s.store)
		for _, tenant := range []string{"vision", "speech"} {
			c.run(c.old, "policy set %s/ --checkpoints --to %s", tenant, s.store)
		}
		s.standby.run(s.standby.old, "standby create data --every 1s --from %s", s.store)
		s.advance()

		move := func(stage int, binary string) {
			for _, site := range []*cell{c, s.standby} {
				site.replace(binary, site.stages()[stage]...)
			}
			s.advance()
		}
		for stage := range c.stages() {
			move(stage, current.binary)
		}
		for stage := range slices.Backward(c.stages()) {
			move(stage, old.binary)
		}

		if got := c.archives(s.store, ""); len(got) != 2*int(s.step) {
			t.Errorf("after %d steps of a tag and a checkpoint each, the store has %q", s.step, got)
		}
		s.standby.verify([]string{s.standby.old})
	})
}

// advance makes a checkpoint and a tag. It waits until both are archived, and the tag is in the standby.
func (s *sites) advance() {
	c := s.source
	s.step++
	c.t.Logf("step %d", s.step)
	c.saveCheckpoint("vision/run", s.step)
	tag := fmt.Sprintf("data@v%d", s.step)
	c.write(c.old, "data", int(s.step)*100_000, 200_000)
	c.snapshot(c.old, "tag", tag)

	c.eventually(func() bool { return s.standby.try(c.current, "snapshot show "+tag).Code == 0 })
	s.standby.want[tag] = c.want[tag]
	s.standby.verify([]string{c.current}, tag)
	c.awaitArchive(s.store, fmt.Sprintf("vision/run@step-%d", s.step))
}

// TestKeptArchivesOutlastOlderServers lets a shorter retention take over, which must leave the earlier archives.
func TestKeptArchivesOutlastOlderServers(t *testing.T) {
	eachRelease(t, release.OldestPeer, func(t *testing.T, old baseline, current build) {
		c := startOldCellOf(t, old, current, 1, 2)
		store := c.startStore()
		c.create(c.old, "data", "")
		c.write(c.old, "data", 0, 4096)
		c.run(c.old, "policy set data --every 2s --keep 1 --keep-archives 1000 --to %s", store)
		c.run(c.old, "policy set default/ --every 2s --keep 1 --to %s", store)
		for _, overlapping := range []string{"vision/", "vision/r*"} {
			c.run(c.old, "policy set %s --checkpoints --to %s", overlapping, store)
		}
		c.eventually(func() bool { return len(c.archives(store, "data@")) >= 2 })

		c.replace(c.current, c.Metas...)
		kept := c.archives(store, "data@")
		c.run(c.current, "policy rm data")
		c.saveCheckpoint("vision/run", 1)
		c.awaitArchive(store, "vision/run@step-1")
		c.replace(c.old, c.Metas...)

		for range 2 { // The job that makes the first new archive has pruned when the second appears.
			newest := slices.Max(c.archives(store, "data@"))
			c.eventually(func() bool { return slices.Max(c.archives(store, "data@")) > newest })
		}
		left := c.archives(store, "data@")
		for _, name := range kept {
			if !slices.Contains(left, name) {
				t.Errorf("%s is deleted; the store has %q", name, left)
			}
		}
	})
}

// TestAReusedNameSurvivesAnUpgrade lets release 0.4.0 archive and copy a tag that was created twice.
func TestAReusedNameSurvivesAnUpgrade(t *testing.T) {
	eachReleaseBetween(t, release.Fourth, release.Fourth, func(t *testing.T, old baseline, current build) {
		c, standby := startOldCellOf(t, old, current, 1, 2), startOldCellOf(t, old, current, 1, 2)
		store := c.startStore()
		awaitTag := func(binary, name string) {
			c.eventually(func() bool { return standby.try(binary, "snapshot show "+name).Code == 0 })
		}
		c.create(c.old, "data", "")
		c.run(c.old, "policy set data --tags --to %s", store)
		standby.run(c.old, "standby create data --every 1s --from %s", store)
		c.write(c.old, "data", 0, 4096)
		c.snapshot(c.old, "tag", "data@v1")
		awaitTag(c.old, "data@v1")
		standby.want["data@v1.1"] = c.want["data@v1"]
		c.run(c.old, "tag rm data@v1 --yes")
		c.write(c.old, "data", 4096, 4096)
		c.snapshot(c.old, "tag", "data@v1")
		awaitTag(c.old, "data@v1.2")
		standby.want["data@v1"] = c.want["data@v1"]

		c.stopInto(c.current)
		standby.stopInto(c.current)
		c.snapshot(c.current, "tag", "data@v2")
		awaitTag(c.current, "data@v2")
		c.eventually(func() bool { return strings.Contains(standby.run(c.current, "standby ls -o json"), "cell finalize") })
		standby.finalize("")
		standby.run(c.current, "standby promote data --catch-up")
		standby.verify(standby.clients())

		c.run(c.current, "archive create data@v1 %s --evict", store)
		c.run(c.current, "stage data@v1 --wait")
		c.verify(c.clients(), "data@v1")
	})
}
