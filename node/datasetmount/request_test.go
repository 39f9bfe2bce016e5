package datasetmount

import (
	"archive/tar"
	"bytes"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/client"
	"strake/client/dataset"
	"strake/e2e/inprocess"
	"strake/internal/network/memnet"
)

func TestWaitingForTheVolumesLimitDoesNotTimeARequestOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, piece = 4 << 20, 128 << 10
		var archive bytes.Buffer
		w := tar.NewWriter(&archive)
		addFile(w, "f", random(size))
		must(t, w.Close())
		cell := inprocess.Start(t, inprocess.Options{Chunkds: 2, Direct: true, Network: memnet.New()}).Dial()
		_, err := dataset.Import(t.Context(), cell, "ds@v1", dataset.ImportOptions{}, dataset.Tar("test", &archive))
		must(t, err)
		_, err = cell.SetVolumeQoS(t.Context(), "ds", client.QoSChange{LimitBytes: new(int64(256 << 10))})
		must(t, err)
		vol, err := cell.OpenSnapshot(t.Context(), "ds@v1")
		must(t, err)
		defer vol.Close()
		d, err := dataset.Open(t.Context(), vol, dataset.Options{})
		must(t, err)
		file, err := d.Lookup(t.Context(), "f")
		must(t, err)

		fs := newFileSystem(t.Context(), view{data: d}, Options{Timeout: 100 * time.Millisecond, Logger: slog.New(slog.DiscardHandler)})
		defer fs.requests.Close()
		for at := uint64(0); at < size; at += piece { // the later reads wait for prefetches
			in := &fuse.ReadIn{InHeader: fuse.InHeader{NodeId: file.ID}, Offset: at, Size: piece}
			result, status := fs.Read(nil, in, make([]byte, piece))
			if status != fuse.OK {
				t.Fatalf("read at %d: %v", at, status)
			}
			result.Done()
		}
	})
}
