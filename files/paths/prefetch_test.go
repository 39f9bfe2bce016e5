package paths

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"strake/files"
	"strake/files/filestest"
	"strake/files/node"
	"strake/internal/layout"
	"strake/internal/task"
)

const fileBytes, latency = 24<<20 + 123, time.Millisecond

// distance is a node.Cache that misses slowly, and so delays every read of a volume.
type distance struct{ reads, bytes atomic.Int64 }

func (d *distance) Read(_ context.Context, _ node.Stored, p []byte) bool {
	d.reads.Add(1)
	d.bytes.Add(int64(len(p)))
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

// rig is a node with one file, which is open for reading.
type rig struct {
	*PrefetchReader
	fs      *node.FS
	h       *node.Handle
	content []byte
	fetched *distance
}

func inRig(t *testing.T, test func(*testing.T, rig)) {
	fetched := &distance{}
	synctest.Test(t, func(t *testing.T) {
		ctx, log := t.Context(), slog.New(slog.DiscardHandler)
		fs, err := node.Open(ctx, node.Config{RT: task.Real, Log: log, Cell: filestest.New(t, 1<<30), Cache: fetched,
			Name: layout.VolumeName{Tenant: filestest.Tenant, Volume: filestest.Name}, Owner: "a test"})
		must(t, err)
		defer fs.Close(ctx)
		r := NewPrefetchReader(log)
		defer r.Close()
		writer, err := fs.CreateFile(ctx, files.RootInode, "f", 0o644, node.Creator{})
		must(t, err)
		a, _ := writer.Attr()
		want := fill(t, writer, 1)
		h, err := fs.Open(ctx, a.Inode, false)
		must(t, err)
		test(t, rig{r, fs, h, want, fetched})
	})
}

func TestAStreamSeldomWaitsAndSeesAChangeOfItsFile(t *testing.T) {
	inRig(t, func(t *testing.T, r rig) {
		ctx, h, want := t.Context(), r.h, r.content
		a, _ := h.Attr()
		p, reads, waited := make([]byte, 100_000), 0, time.Duration(0)
		for off := 0; off < fileBytes; off += len(p) {
			if reads == 100 {
				writer, err := r.fs.Open(ctx, a.Inode, true)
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

func (r rig) read(t *testing.T, off, length int) {
	p := make([]byte, length)
	if _, err := r.ReadAt(t.Context(), r.h, p, int64(off)); err != nil || !bytes.Equal(p, r.content[off:][:length]) {
		t.Errorf("the read at %d returns wrong bytes: %v", off, err)
	}
}

func TestRandomReadsAndLargeOnesAtDepthFetchOnlyThemselves(t *testing.T) {
	inRig(t, func(t *testing.T, r rig) {
		const small, large = 200, fileBytes / largeRead
		random := rand.New(rand.NewPCG(1, 2))
		for range small {
			r.read(t, random.IntN(fileBytes-files.BlockSize), files.BlockSize)
		}
		var readers sync.WaitGroup
		for i := range large {
			readers.Go(func() { r.read(t, i*largeRead, largeRead) })
			synctest.Wait()
		}
		readers.Wait()
		if reads, total := r.fetched.reads.Load(), r.fetched.bytes.Load(); reads != small+large || total != small*files.BlockSize+large*largeRead {
			t.Errorf("%d reads have fetched %d bytes", reads, total)
		}
	})
}

func TestAStreamGoesOnThroughCloseWithoutFetchingAhead(t *testing.T) {
	inRig(t, func(t *testing.T, r rig) {
		const reads, length = 20, 64 << 10
		time.AfterFunc(latency/2, r.Close)
		for i := range reads {
			r.read(t, i*length, length)
		}
		if total := r.fetched.bytes.Load(); total != reads*length {
			t.Errorf("%d bytes were fetched for %d", total, reads*length)
		}
	})
}
