package compat

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"strake/ctl/bench/localcell"
	"strake/e2e/release"
	"strake/e2e/testcell"
	"strake/internal/network"
	"strake/internal/skiptest"
	"strake/proto/pb"
	"strake/proto/rpc"
)

const (
	// A writer has 16 segments open before it has written wideFlushed. It is killed within wideTail more.
	wideFlushed, wideTail = 544 * mib, 48 * mib
)

// The test is not parallel, because other cells would wait for its writes.
func TestEachReleaseRecoversAndReadsTheVolumeOfAKilledWideWriter(t *testing.T) {
	skipUnlessEnabled(t)
	all, err := buildSince(release.OldestPeer)
	if errors.Is(err, release.ErrNoHistory) {
		skiptest.Missing(t, "%v", err)
	}
	must(t, err)
	c := &cell{t: t, current: workingTree().binary}
	// With a capacity, the room of the cell does not depend on how full this machine's disk is.
	c.Cluster = testcell.New(t, localcell.Options{Binary: c.current, Chunkds: 16, ChunkdArgs: []string{"--capacity", "8GiB", "--read-cache", "0"}})
	block := filepath.Join(t.TempDir(), "block")
	must(t, os.WriteFile(block, []byte(strings.Repeat("x", 4096)), 0o600))
	for _, old := range all {
		name := "for-" + old.release.String()
		want := c.killWideWriter(name)
		// The dead writer still has the lease, so the release's client recovers the volume itself.
		c.run(old.binary, "volume import %s %s --offset %d --force", name, block, wideFlushed+wideTail)
		open := testcell.WidthOf(c.segmentsOf(name))
		t.Logf("%v: the writer had %d segments open", old.release, open)
		if open <= testcell.NarrowWidth {
			t.Error("the writer was not wide, so this test proves nothing")
		}
		if !slices.Equal(c.sumOfFlushed(old.binary, name), want) {
			t.Errorf("%v reads other data than was flushed", old.release)
		}
		c.run(c.current, "volume rm %s --yes --now", name)
	}
}

// killWideWriter kills an import after its first flush, and returns the SHA-256 of what that covers.
func (c *cell) killWideWriter(name string) []byte {
	c.run(c.current, "volume create %s --size 1GiB", name)
	stdin, feed, err := os.Pipe()
	must(c.t, err)
	defer feed.Close()
	writer, err := c.Spawn("writer-"+name, localcell.Program{Binary: c.current, Stdin: stdin,
		Args: []string{"volume", "import", name, "-", "--flush-every", fmt.Sprint(wideFlushed), "-o", "json", "--cell", c.Cell}})
	must(c.t, errors.Join(err, stdin.Close()))
	data, sum := rand.NewChaCha8([32]byte{}), sha256.New()
	_, err = io.CopyN(io.MultiWriter(feed, sum), data, wideFlushed)
	must(c.t, err)
	c.eventually(func() bool {
		return !writer.Running() || strings.Contains(writer.Tail(5), fmt.Sprint(`"flushed_bytes":`, wideFlushed))
	})
	_, err = io.CopyN(feed, data, wideTail)
	must(c.t, errors.Join(err, writer.Kill()))
	return sum.Sum(nil)
}

func (c *cell) sumOfFlushed(binary, name string) []byte {
	sum, stderr := sha256.New(), &strings.Builder{}
	export := exec.CommandContext(c.t.Context(), binary, "volume", "export", name, "-", "--bytes", fmt.Sprint(wideFlushed), "--cell", c.Cell)
	export.Stdout, export.Stderr = sum, stderr
	if err := export.Run(); err != nil {
		c.t.Fatalf("%v: %v\n%s", export, err, stderr)
	}
	return sum.Sum(nil)
}

func (c *cell) segmentsOf(name string) (list []*pb.Segment) {
	meta, err := rpc.NewMeta(c.Cell, network.Policy{})
	must(c.t, err)
	defer meta.Close()
	must(c.t, meta.Do(c.t.Context(), func(ctx context.Context, m pb.MetaClient) error {
		v, err := m.GetVolume(ctx, &pb.GetVolumeRequest{Name: name, Tenant: "default"})
		if err != nil {
			return err
		}
		reply, err := m.ListSegments(ctx, &pb.ListSegmentsRequest{Volume: v.Volume.Id})
		list = reply.GetSegments()
		return err
	}))
	return list
}
