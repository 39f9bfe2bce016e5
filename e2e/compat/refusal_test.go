package compat

import (
	"os"
	"slices"
	"strings"
	"testing"

	"strake/ctl/bench/localcell"
	"strake/e2e/release"
)

// upgradeAdvice is a part of each error that refuses an old release.
const upgradeAdvice = "through 0.6.0, or with all their processes stopped"

func TestProgramsBeforeTheOldestPeerAreRefusedWithTheWayToUpgrade(t *testing.T) {
	eachReleaseBetween(t, release.Fifth, release.Fifth, func(t *testing.T, old baseline, current build) {
		c := startOldCellOf(t, old, current, 3, 3)
		c.create(c.old, "data", "--k 2 --m 1")
		c.write(c.old, "data", 0, mib)

		// A rolling upgrade ends at its first server, and leaves the cell as it was.
		for _, p := range []*localcell.Process{c.follower(), c.Chunkds[0]} {
			c.exitsWithAdvice(p, c.current, c.old)
		}
		c.verify([]string{c.old})

		c.run(c.old, "fs create files --size 1GiB --k 2 --m 1")
		forgotten := c.mount(c.old, "files")
		c.stopInto(c.current)
		forgotten.failsWithAdvice()
		c.exitsWithAdvice(c.Chunkds[0], c.old, c.current)
		c.refusesOldWriter()

		member := c.follower()
		must(t, member.Stop())
		c.install(c.old)
		must(t, member.Restart())
		c.eventually(func() bool {
			return slices.ContainsFunc(c.Metas, func(p *localcell.Process) bool {
				return strings.Contains(p.Tail(20), "the metadata server at "+member.Addr+" runs a release before 0.6.0")
			})
		})
		c.replace(c.current, member)
		c.finalize("")
		c.verify(c.clients())
	})
}

// follower returns a metadata server that does not lead.
func (c *cell) follower() *localcell.Process {
	leader, err := c.Leader(c.t.Context())
	must(c.t, err)
	if leader == c.Metas[0] {
		return c.Metas[1]
	}
	return c.Metas[0]
}

// exitsWithAdvice checks that a server cannot run one binary, and then starts it with another.
func (c *cell) exitsWithAdvice(p *localcell.Process, refused, accepted string) {
	c.t.Helper()
	must(c.t, p.Stop())
	c.install(refused)
	must(c.t, p.Restart())
	p.MayExit()
	<-p.Ended()
	if log := p.Tail(3); !strings.Contains(log, upgradeAdvice) {
		c.t.Errorf("%s ended without naming the upgrade:\n%s", p.Name, log)
	}
	c.install(accepted)
	must(c.t, p.Restart())
	must(c.t, c.WaitHealthy(c.t.Context()))
}

// failsWithAdvice checks that a write to a mount of the release fails instead of waiting, and then unmounts it.
func (m mount) failsWithAdvice() {
	m.t.Helper()
	m.eventually(func() bool { return os.WriteFile(m.path("refused"), []byte("data"), 0o644) != nil })
	if log := m.process.Tail(20); !strings.Contains(log, upgradeAdvice) {
		m.t.Errorf("the release's mount has failed a write without naming the upgrade:\n%s", log)
	}
	m.unmount()
}

// refusesOldWriter feeds an import of the release until it fails.
func (c *cell) refusesOldWriter() {
	c.t.Helper()
	c.run(c.current, "volume create refused --size 1GiB --k 2 --m 1")
	stdin, feed, err := os.Pipe()
	must(c.t, err)
	defer feed.Close()
	writer, err := c.Spawn("old-writer", localcell.Program{Binary: c.old, Stdin: stdin,
		Args: []string{"volume", "import", "refused", "-", "--flush-every", "1MiB", "--cell", c.Cell}})
	must(c.t, err)
	writer.MayExit()
	must(c.t, stdin.Close())
	data := make([]byte, mib)
	c.random.Read(data)
	c.eventually(func() bool {
		_, err := feed.Write(data)
		return err != nil
	})
	<-writer.Ended()
	if log := writer.Tail(5); !strings.Contains(log, upgradeAdvice) {
		c.t.Errorf("the release's import ended without naming the upgrade:\n%s", log)
	}
}
