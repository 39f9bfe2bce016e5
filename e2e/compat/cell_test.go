package compat

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/e2e/release"
	"strake/e2e/testcell"
)

const (
	mib        = 1 << 20
	volumeSize = 8 * mib
)

// cell is a cell of processes that starts on the release, with a record of what
// each volume and snapshot must contain.
type cell struct {
	*localcell.Cluster
	t            *testing.T
	baseline     baseline
	old, current string // binaries
	credentials  string // the directory of `ca init`, if the release has TLS
	server       string // a link to the binary that servers start from
	random       *rand.ChaCha8
	want         map[string][]byte
}

// startOldCell starts a release's cell. If the release has TLS, the servers use it with
// each other and accept clients with and without it.
func startOldCell(t *testing.T, old baseline, current build) *cell {
	return startOldCellOf(t, old, current, 3, 6)
}

// startOldCellOf is startOldCell with the given numbers of servers.
func startOldCellOf(t *testing.T, old baseline, current build, metas, chunkds int) *cell {
	c := &cell{t: t, baseline: old, old: old.binary, current: current.binary, server: filepath.Join(t.TempDir(), "strake"),
		random: rand.NewChaCha8([32]byte{}), want: map[string][]byte{}}
	must(t, os.Symlink(c.old, c.server))
	var tls []string
	if old.release >= release.Second {
		c.credentials = filepath.Join(t.TempDir(), "credentials")
		run(t, "", c.old, "ca", "init", "--name", "server", "--credentials", c.credentials)
		tls = []string{"--credentials", c.credentials, "--insecure-anyone-can-read-and-destroy-data"}
	}
	c.Cluster = testcell.New(t, localcell.Options{Binary: c.server, Meta: metas, Chunkds: chunkds, MetaArgs: append(tls, "--shard-length", "4MiB"), ChunkdArgs: tls})
	return c
}

// install makes servers run a binary from their next start.
func (c *cell) install(binary string) {
	must(c.t, os.Remove(c.server))
	must(c.t, os.Symlink(binary, c.server))
}

// replace restarts servers with a binary, one at a time, as the manual says.
func (c *cell) replace(binary string, servers ...*localcell.Process) {
	c.t.Helper()
	c.install(binary)
	for _, p := range servers {
		must(c.t, p.Stop())
		must(c.t, p.Restart())
		must(c.t, c.WaitHealthy(c.t.Context()))
	}
}

// crashInto kills all servers, and starts them again with a binary.
func (c *cell) crashInto(binary string) {
	c.t.Helper()
	for _, p := range c.Servers() {
		must(c.t, p.Kill())
	}
	c.startAll(binary)
}

// stopInto stops all servers, and starts them again with a binary, as the manual says for an older cell.
func (c *cell) stopInto(binary string) {
	c.t.Helper()
	for _, p := range slices.Concat(c.Chunkds, c.Metas) {
		must(c.t, p.Stop())
	}
	c.startAll(binary)
}

func (c *cell) startAll(binary string) {
	c.t.Helper()
	c.install(binary)
	for _, p := range c.Servers() {
		must(c.t, p.Restart())
	}
	must(c.t, c.WaitComplete(c.t.Context()))
}

// clients returns the binaries that can use the cell once its servers are upgraded.
func (c *cell) clients() []string {
	if c.baseline.release < release.OldestPeer {
		return []string{c.current}
	}
	return []string{c.current, c.old}
}

// status waits until strake status exits with 0, and returns its output.
func (c *cell) status() (s client.CellStatus) {
	c.t.Helper()
	var result localcell.Result
	c.eventually(func() bool {
		result = c.try(c.current, "status -o json")
		return result.Code == 0
	})
	must(c.t, json.Unmarshal([]byte(result.Stdout), &s))
	return s
}

// finalize finalizes the cell. It waits for servers that have just restarted, and so count as absent.
func (c *cell) finalize(flags string) {
	c.t.Helper()
	var result localcell.Result
	c.eventually(func() bool {
		result = c.try(c.current, "cell finalize -o json "+flags)
		return !strings.Contains(result.Stderr, `"conflict"`)
	})
	if result.Code != 0 {
		c.t.Fatalf("cell finalize: exit code %d\n%s", result.Code, result.Stderr)
	}
}

func (c *cell) try(binary, line string) localcell.Result {
	c.t.Helper()
	result, err := localcell.Command(c.t.Context(), binary, append(strings.Fields(line), "--cell", c.Cell)...)
	must(c.t, err)
	return result
}

func (c *cell) run(binary, format string, args ...any) string {
	c.t.Helper()
	line := fmt.Sprintf(format, args...)
	result := c.try(binary, line)
	if result.Code != 0 {
		c.t.Fatalf("%s %s: exit code %d\n%s", filepath.Base(binary), line, result.Code, result.Stderr)
	}
	return result.Stdout
}

// fails runs a command that must fail with an error of the given kind.
func (c *cell) fails(kind, binary, format string, args ...any) {
	c.t.Helper()
	line := fmt.Sprintf(format, args...)
	if result := c.try(binary, line+" -o json"); result.Code == 0 || !strings.Contains(result.Stderr, strconv.Quote(kind)) {
		c.t.Errorf("%s %s: exit code %d, want the error %s\n%s", filepath.Base(binary), line, result.Code, kind, result.Stderr)
	}
}

func (c *cell) create(binary, name, flags string) {
	c.t.Helper()
	c.run(binary, "volume create %s --size %d %s", name, volumeSize, flags)
	c.want[name] = make([]byte, volumeSize)
}

// write writes n random bytes at an offset.
func (c *cell) write(binary, name string, offset, n int) {
	c.t.Helper()
	data := c.want[name][offset : offset+n]
	c.random.Read(data)
	file := filepath.Join(c.t.TempDir(), "data")
	must(c.t, os.WriteFile(file, data, 0o600))
	confirmation := "" // The releases overwrite without asking, and lack the flag.
	if binary == c.current {
		confirmation = "--yes"
	}
	c.run(binary, "volume import %s %s --offset %d %s", name, file, offset, confirmation)
}

// snapshot creates a snapshot or a tag.
func (c *cell) snapshot(binary, kind, name string) {
	c.t.Helper()
	c.run(binary, "%s create %s", kind, name)
	volume, _, _ := strings.Cut(name, "@")
	c.want[name] = slices.Clone(c.want[volume])
}

func (c *cell) clone(binary, snapshot, name string) {
	c.t.Helper()
	c.run(binary, "volume clone %s %s", snapshot, name)
	c.want[name] = slices.Clone(c.want[snapshot])
}

// digest waits for a tag's digest and returns it.
func (c *cell) digest(binary, tag string) string {
	c.t.Helper()
	var info client.SnapshotInfo
	c.eventually(func() bool {
		must(c.t, json.Unmarshal([]byte(c.run(binary, "snapshot show %s -o json", tag)), &info))
		return info.Ready
	})
	return info.Digest
}

// eventually polls until done returns true. The test's timeout bounds it. Most conditions start a
// process, so the pauses grow, which leaves the processors to the servers.
func (c *cell) eventually(done func() bool) {
	for pause := 100 * time.Millisecond; !done(); pause = min(2*pause, time.Second) {
		<-time.After(pause)
	}
}

// killWriter kills a release client after a flush, while it still holds the
// volume, so that its segments are unsealed and its map has no checkpoint.
func (c *cell) killWriter(name string) {
	const flushed = 4 * mib
	c.create(c.old, name, "")
	c.random.Read(c.want[name][:flushed])
	stdin, feed, err := os.Pipe()
	must(c.t, err)
	defer stdin.Close()
	defer feed.Close()
	writer, err := c.Spawn("writer-"+name, localcell.Program{Binary: c.old, Stdin: stdin,
		Args: []string{"volume", "import", name, "-", "--flush-every", strconv.Itoa(flushed), "-o", "json", "--cell", c.Cell}})
	must(c.t, err)
	_, err = feed.Write(c.want[name][:flushed])
	must(c.t, err)
	c.eventually(func() bool {
		return !writer.Running() || strings.Contains(writer.Tail(5), `"flushed_bytes":`+strconv.Itoa(flushed))
	})
	must(c.t, writer.Kill())
}

// verify reads the named volumes and snapshots, or all of them, with each binary.
func (c *cell) verify(binaries []string, names ...string) {
	c.t.Helper()
	for name, want := range c.want {
		if len(names) > 0 && !slices.Contains(names, name) {
			continue
		}
		for _, binary := range binaries {
			if got := c.run(binary, "volume export %s -", name); !bytes.Equal([]byte(got), want) {
				c.t.Errorf("%s read %d bytes from %s that differ from the %d written", filepath.Base(binary), len(got), name, len(want))
			}
		}
	}
}
