package agentcmd

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"testing"

	"strake/client"
	"strake/files/node"
	"strake/files/paths"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/node/agent"
)

// createHub creates the file system runs, with a model as the cache of a model hub keeps it, and the snapshot runs@monday.
func createHub(t *testing.T) {
	ctx := t.Context()
	cell, err := client.Dial(ctx, client.Config{Addresses: os.Getenv("STRAKE_CELL")})
	must(t, err)
	defer cell.Close()
	_, err = cell.CreateFileSystem(ctx, "runs", client.FileSystemOptions{Size: 64 << 20})
	must(t, err)
	fs, err := node.Open(ctx, node.Config{RT: task.Real, Log: slog.New(slog.DiscardHandler), Cell: cell.Internal().Files(), Name: layout.VolumeName{Volume: "runs"}, Owner: "a test"})
	must(t, err)
	defer fs.Close(ctx)
	w := paths.Walker{FS: fs, User: paths.User{UID: uint32(os.Geteuid())}}
	must(t, errors.Join(w.Mkdir(ctx, "blobs", 0o755), w.Mkdir(ctx, "model", 0o755)))
	for name, mib := range map[string]int{"blobs/weights": 2, "model/config": 1, "too large": 9} {
		h, err := w.Open(ctx, name, os.O_WRONLY|os.O_CREATE, 0o644)
		must(t, err)
		_, err = h.WriteAt(ctx, bytes.Repeat([]byte{1}, mib<<20), 0)
		must(t, errors.Join(err, h.Close(ctx)))
	}
	model, err := w.Stat(ctx, "model", false)
	must(t, err)
	for name, target := range map[string]string{"weights": "../blobs/weights", "again": "weights", "dangling": "none", "outside": "/etc/passwd", "top": ".."} {
		_, err = fs.Symlink(ctx, model.Inode, name, target, node.Creator{UID: w.User.UID})
		must(t, err)
	}
	_, err = cell.CreateSnapshots(ctx, "runs@monday")
	must(t, err)
}

func TestPrefetchPinAndUnpinAPathOfAFileSystem(t *testing.T) {
	startCell(t, &agent.Config{CacheDir: t.TempDir(), CacheBytes: 8 << 20})
	createHub(t)
	expect(t, "prefetch runs/blobs/weights", 0, "runs/blobs/weights is cached: 2.0 MiB fetched")
	expect(t, "prefetch strakefs://runs/model/ --pin", 0, "runs/model is cached and pinned: 1.0 MiB fetched, 2.0 MiB already there")
	expect(t, "prefetch runs@monday/model -o json", 0, `"cached_bytes": 3145728`)
	expect(t, "cache show", 0, "runs/model")
	expect(t, "cache unpin runs//model/.", 0, "unpinned")
	expect(t, "cache unpin runs/model", 1, "is not pinned")

	expect(t, "prefetch runs", 1, "it needs 12 MiB, and the whole cache has 8 MiB")
	expect(t, "prefetch runs@monday -o json", 1, `"no-space"`)
	expect(t, "prefetch runs/none -o json", 1, `"not-found"`)
	expect(t, "prefetch data@v1/train", 1, "name a whole dataset")
	expect(t, "prefetch /mnt/runs/model", 1, "without the directory that it is mounted on")
}

func TestAPrefetchOfSeveralRunsFetchesEachByteOnce(t *testing.T) {
	startCell(t, &agent.Config{CacheDir: t.TempDir(), CacheBytes: 16 << 20})
	createHub(t)
	expect(t, "prefetch runs -o json", 0, `"fetched_bytes": 12582912`)
	expect(t, "prefetch runs -o json", 0, `"cached_bytes": 12582912`)
}
