package filesystems

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"

	"strake/client"
	"strake/client/filesys"
	"strake/e2e/inprocess"
	"strake/internal/errs"
	"strake/node/agent"
	wire "strake/proto/agent"
	"strake/proto/agent/agentclient"
)

// cachingNode is a cell with a file system, and an agent with a cache.
type cachingNode struct {
	t      *testing.T
	cell   *inprocess.Cell
	config agent.Config
	agent  *agent.Server
	writer *filesys.FS // on another machine
}

func newCachingNode(t *testing.T) *cachingNode {
	t.Parallel()
	n := &cachingNode{t: t, cell: inprocess.Start(t, inprocess.Options{Chunkds: 3, Direct: true})}
	_, err := n.cell.Dial().CreateFileSystem(t.Context(), "fs", client.FileSystemOptions{Size: 1 << 30})
	must(t, err)
	dir, err := os.MkdirTemp("", "agent") // t.TempDir can be too long for a socket
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	n.config = agent.Config{Client: client.Config{Addresses: n.cell.Address}, Socket: filepath.Join(dir, "sock"), CacheDir: dir, CacheBytes: 64 * mib}
	n.agent, err = agent.Start(t.Context(), n.config)
	must(t, err)
	t.Cleanup(func() { must(t, n.agent.Close()) })
	n.writer = n.open(n.cell.Dial(), "fs", filesys.Options{})
	return n
}

func (n *cachingNode) open(cell *client.Cell, name string, o filesys.Options) *filesys.FS {
	fs, err := filesys.Open(n.t.Context(), cell, name, o)
	must(n.t, err)
	n.t.Cleanup(func() { _ = fs.Close(context.Background()) })
	return fs
}

// job opens the file system as a new job on the node would.
func (n *cachingNode) job(name string) *filesys.FS {
	fs := n.open(n.cell.Dial(), name, filesys.Options{NodeCache: &filesys.NodeCache{Socket: n.config.Socket}})
	if !fs.UsesNodeCache() {
		n.t.Fatal("the job does not use the node cache")
	}
	return fs
}

func (n *cachingNode) save(name string, data []byte) {
	f, err := n.writer.OpenFile(n.t.Context(), name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
	must(n.t, err)
	_, err = f.WriteAt(n.t.Context(), data, 0)
	must(n.t, err)
	must(n.t, f.Close(n.t.Context()))
}

func (n *cachingNode) reads(fs *filesys.FS, name string, want []byte) {
	n.t.Helper()
	f, err := fs.OpenFile(n.t.Context(), name, os.O_RDONLY, 0)
	must(n.t, err)
	defer f.Close(n.t.Context())
	got := make([]byte, len(want)+1)
	count, err := f.ReadAt(n.t.Context(), got, 0)
	if err != io.EOF || !bytes.Equal(got[:count], want) {
		n.t.Fatalf("%s has %d other bytes: %v", name, count, err)
	}
}

func (n *cachingNode) call(method string, params, result any) error {
	conn, err := agentclient.Dial(n.t.Context(), agentclient.Options{Socket: n.config.Socket})
	must(n.t, err)
	defer conn.Close()
	return conn.Call(n.t.Context(), method, params, result)
}

func (n *cachingNode) status() (s wire.CacheStatus) {
	must(n.t, n.call("cache.show", nil, &s))
	return s
}

func TestASecondJobReadsAFileFromTheNodeCache(t *testing.T) {
	n, model := newCachingNode(t), pattern(1, 5*mib+100)
	n.save("model", model)
	n.reads(n.job("fs"), "model", model)
	n.cell.Eventually("the cache has the file", func() error {
		if used := n.status().UsedBytes; used < int64(len(model)) {
			return errs.New(errs.Unavailable, "", "it has %d bytes", used)
		}
		return nil
	})
	_, err := n.cell.Dial().CreateSnapshots(t.Context(), "fs@s")
	must(t, err)
	before := n.status()
	n.reads(n.job("fs"), "model", model)
	n.reads(n.job("fs@s"), "model", model)
	if after := n.status(); after.MissBytes != before.MissBytes || after.HitBytes-before.HitBytes != 2*int64(len(model)) {
		t.Errorf("the cache went from %+v to %+v", before, after)
	}
}

func TestTheNodeCacheNeverHasAnOldVersionOfAFile(t *testing.T) {
	n := newCachingNode(t)
	job, missed := n.job("fs"), int64(0)
	for version := range 5 {
		data := pattern(uint64(version), 300_000)
		n.save("f", data)
		n.reads(job, "f", data)
		if now := n.status().MissBytes; now-missed < int64(len(data)) {
			t.Fatalf("version %d was not read through the agent", version)
		}
		missed = n.status().MissBytes
	}
	if !job.UsesNodeCache() {
		t.Error("the job has given the agent up")
	}
}

func TestAJobReadsFromTheCellWhenItsAgentIsGone(t *testing.T) {
	n, data := newCachingNode(t), pattern(1, 3*mib)
	n.save("f", data)
	job := n.job("fs")
	must(t, n.agent.Close())
	n.reads(job, "f", data)
	if job.UsesNodeCache() {
		t.Error("the job still counts on the agent")
	}
}

func TestAnAgentsUserCannotReadDataByItsAddress(t *testing.T) {
	n := newCachingNode(t)
	for _, secret := range [][]byte{nil, []byte("a guess")} {
		if err := n.call("fs.open_data", map[string]any{"name": "fs", "secret": secret}, nil); errs.KindOf(err) != errs.PermissionDenied {
			t.Errorf("with the secret %q: %v", secret, err)
		}
	}
}
