package compat

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/e2e/release"
	"strake/internal/layout"
	"strake/proto/blocksum/selfsum"
)

// TestHashesProtectAReleasesShards uses blocks that all have one CRC, so the release cannot
// tell by itself that it has read the wrong one.
func TestHashesProtectAReleasesShards(t *testing.T) {
	eachReleaseBetween(t, release.Fourth, release.Fourth, func(t *testing.T, old baseline, current build) {
		c := startOldCellOf(t, old, current, 1, 3)
		c.importSelfSummed("damaged")
		c.importSelfSummed("whole")
		c.awaitComparedParity(c.old, volumeSize)
		c.misdirect("damaged")
		for try := 1; c.readsRight(c.old, "damaged"); try++ { // A single read may hedge, and decode the right block.
			if try == 10 {
				t.Fatal("the release has noticed the misdirected write, so this test proves nothing")
			}
		}

		c.stopInto(c.current)
		c.finalize("")
		lacksHashes := func() bool { return strings.Contains(c.try(c.current, "status").Stdout, "no block hashes yet") }
		c.eventually(lacksHashes)
		c.eventually(func() bool { // The segment that needs a repair takes a second cycle.
			c.run(c.current, "scrub start")
			c.comparedParity(c.current)
			return !lacksHashes()
		})
		c.eventually(func() bool { return c.readsRight(c.current, "damaged") })

		holder := c.misdirect("whole")
		c.verify(c.clients())

		must(t, holder.Stop())
		c.install(c.old)
		must(t, holder.Restart())
		holder.MayExit()
		<-holder.Ended()
		if log := holder.Tail(5); !strings.Contains(log, "version") {
			t.Errorf("the release's chunk server ended for another reason than the version:\n%s", log)
		}
	})
}

// importSelfSummed has the release fill a new 2+1 volume.
func (c *cell) importSelfSummed(name string) {
	c.create(c.old, name, "--k 2 --m 1")
	c.random.Read(c.want[name])
	file := filepath.Join(c.t.TempDir(), "data")
	must(c.t, os.WriteFile(file, selfsum.Blocks(c.want[name]), 0o600))
	c.run(c.old, "volume import %s %s", name, file)
}

// readsRight reports whether a client gets a volume's content.
func (c *cell) readsRight(binary, name string) bool {
	return c.try(binary, "volume export "+name+" -").Stdout == string(c.want[name])
}

// misdirect copies a volume's first block over the next one in its shard. It returns the server,
// which it has restarted to empty its cache.
func (c *cell) misdirect(name string) *localcell.Process {
	first := c.want[name][:layout.BlockSize]
	for _, server := range c.Chunkds {
		paths, err := filepath.Glob(filepath.Join(c.Dir(), server.Name, "shards", "*"))
		must(c.t, err)
		for _, path := range paths {
			content, _ := os.ReadFile(path) // A freed shard may have gone since.
			at := bytes.Index(content, first)
			if at < 0 {
				continue
			}
			copy(content[at+layout.BlockSize:], first)
			must(c.t, server.Stop())
			must(c.t, os.WriteFile(path, content, 0o600))
			must(c.t, server.Restart())
			must(c.t, c.WaitComplete(c.t.Context()))
			return server
		}
	}
	c.t.Fatalf("no shard has the first block of %s", name)
	return nil
}

// awaitComparedParity repeats a deep scrub until one has compared some bytes of parity. A scrub leaves
// out the segments that are not finalized yet.
func (c *cell) awaitComparedParity(binary string, want uint64) {
	c.eventually(func() bool {
		before := c.comparedParity(binary)
		c.run(binary, "scrub start --deep")
		return c.comparedParity(binary)-before >= want
	})
}

// comparedParity waits until no scrub runs, and returns the bytes that all servers have compared.
func (c *cell) comparedParity(binary string) (total uint64) {
	var status struct{ Devices []client.ScrubInfo }
	c.eventually(func() bool {
		status.Devices = nil
		must(c.t, json.Unmarshal([]byte(c.run(binary, "scrub status -o json")), &status))
		return !slices.ContainsFunc(status.Devices, func(d client.ScrubInfo) bool { return d.Running || d.Queued || d.Error != "" })
	})
	for _, d := range status.Devices {
		total += d.ParityCompared
	}
	return total
}
