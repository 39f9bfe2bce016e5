package archive_test

import (
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"strake/client/archive"
	"strake/client/archive/internal/format"
	"strake/e2e/inprocess"
	"strake/internal/membudget"
	"strake/internal/skiptest"
)

func TestATransferOnManyCoresHasMoreInFlightAndTheSameDigest(t *testing.T) {
	skiptest.Long(t, "several threads in a bubble can crash the race detector, which runs only the short tests")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(8))
	membudget.Process().Add(1 << 30)
	defer membudget.Process().Add(-1 << 30)
	inWorld(t, func(w *world) {
		const leaves, chunks = 6, 21
		data := writes{}
		for leaf := range int64(leaves) {
			for i := range leaf + 1 {
				data[leaf*format.LeafBytes+i*chunk] = random(byte(len(data)), block)
			}
		}
		tag := w.tag("v@1", leaves*format.LeafBytes, data)
		var inFlight atomic.Int32
		var allAtOnce atomic.Bool
		store := (&process{bucket: w.bucket, before: func(request string) error {
			if !strings.HasPrefix(request, "LIST") {
				together := inFlight.Add(1)
				allAtOnce.CompareAndSwap(false, together == chunks)
				time.Sleep(time.Second) // This is the store's latency, in fake time.
				inFlight.Add(-1)
			}
			return nil
		}}).store()
		check := func(what string, err error) {
			w.must(err)
			if !allAtOnce.Load() {
				w.Errorf("%s: the %d chunks were not in flight together", what, chunks)
			}
			allAtOnce.Store(false)
		}
		check("create", second(store.Create(w.Context(), w.cell, "v@1", archive.CreateOptions{})))
		changed := w.tag("v@2", leaves*format.LeafBytes, writes{2 * format.LeafBytes: random(99, block)})
		w.create("v@2")
		w.newCell(inprocess.Options{})
		check("restore", second(store.Restore(w.Context(), w.cell, "v@1", archive.RestoreOptions{})))
		w.wantData("v@1", tag.Digest)
		w.newCell(inprocess.Options{})
		w.must(second(w.store.Restore(w.Context(), w.cell, "v@2", archive.RestoreOptions{})))
		w.wantData("v@2", changed.Digest)
	})
}
