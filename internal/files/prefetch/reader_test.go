package prefetch

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/files"
	"strake/internal/files/filestest"
	"strake/internal/files/node"
	"strake/internal/layout"
	"strake/internal/task"
)

const fileBytes, latency = 24<<20 + 123, time.Millisecond

// distance is a node.Cache that misses slowly, and so delays every read of a volume.
type distance struct{}

func (distance) Read(context.Context, node.Stored, []byte) bool {
	time.Sleep(latency)
	return false
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fill gives a file random content, and closes it.
func fill(t *testing.T, h *node.Handle, seed byte) []byte {
	content := make([]byte, fileBytes)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(content)
	_, err := h.WriteAt(t.Context(), content, 0)
	must(t, errors.Join(err, h.Close(t.Context())))
	return content
}

func TestAStreamSeldomWaitsAndSeesAChangeOfItsFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, log := t.Context(), slog.New(slog.DiscardHandler)
		fs, err := node.Open(ctx, node.Config{RT: task.Real, Log: log, Cell: filestest.New(t, 1<<30), Cache: distance{},
			Name: layout.VolumeName{Tenant: filestest.Tenant, Volume: filestest.Name}, Owner: "a test"})
		must(t, err)
		defer fs.Close(ctx)
		r := NewReader(log)
		defer r.Close()
		writer, err := fs.CreateFile(ctx, files.RootInode, "f", 0o644, 0, 0)
		must(t, err)
		a, _ := writer.Attr()
		want := fill(t, writer, 1)
		h, err := fs.Open(ctx, a.Inode, false)
		must(t, err)

		p, reads, waited := make([]byte, 100_000), 0, time.Duration(0)
		for off := 0; off < fileBytes; off += len(p) {
			if reads == 100 {
				writer, err = fs.Open(ctx, a.Inode, true)
				must(t, err)
				want = fill(t, writer, 2)
			}
			began := time.Now()
			n, err := r.ReadAt(ctx, h, p, int64(off))
			if err != nil || !bytes.Equal(p[:n], want[off:min(off+len(p), fileBytes)]) {
				t.Fatalf("the read at %d returns %d wrong bytes: %v", off, n, err)
			}
			reads++
			waited += time.Since(began)
		}
		if waits := int(waited / latency); waits > reads/5 {
			t.Errorf("%d of %d reads have waited", waits, reads)
		}
	})
}
