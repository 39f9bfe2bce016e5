package filesystems

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"strake/client"
	"strake/e2e/inprocess"
	"strake/internal/files"
	"strake/internal/layout"
	"strake/internal/skiptest"
)

func TestFilesCanBeRemovedFromAFullCell(t *testing.T) {
	skiptest.Long(t, "it fills a cell")
	inWorld(t, inprocess.Options{Direct: true, Chunkds: 3, DiskBytes: 160 * mib}, client.FileSystemOptions{Overcommit: true}, func(w *world) {
		a, n, data := w.node(), 0, pattern(1, 8*mib)
		var err error
		for ; err == nil; n++ {
			err = a.trySave(fmt.Sprint(n), data)
		}
		if fails(w.t, err, client.ErrNoSpace); n < 8 {
			w.t.Fatalf("only %d files fit", n)
		}
		// The index now needs more segments than the cell has left, and takes them from the reserve.
		// If the name server reports in the meantime, it learns that it must refuse further names.
		for i := range 1200 {
			if err := a.Mkdir(w.ctx, fmt.Sprint("d", i), 0); err != nil {
				fails(w.t, err, syscall.ENOSPC)
				w.t.Logf("new names were refused after %d directories", i)
				break
			}
		}
		for i := range n - 2 {
			must(w.t, a.Remove(w.ctx, fmt.Sprint(i)))
		}
		w.Within(time.Minute, "a file fits again", func() error { return a.trySave("new", data) })
		w.node().sees(fmt.Sprint(n-2), data)
		w.check()
	})
}

func TestNewNamesAreRefusedBeforeTheIndexHasNoRoomToRemoveThem(t *testing.T) {
	skiptest.Long(t, "it fills a cell with names")
	inWorld(t, inprocess.Options{Direct: true, Chunkds: 3, DiskBytes: 160 * mib}, client.FileSystemOptions{Overcommit: true}, func(w *world) {
		a, saved, data := w.node(), 0, pattern(1, 8*mib)
		for a.trySave(fmt.Sprint(saved), data) == nil {
			saved++
		}
		target := strings.Repeat("x", files.MaxTarget)
		var err error
		for i := 0; err == nil; i++ {
			_, err = a.FS.Symlink(w.ctx, files.RootInode, fmt.Sprint("link", i), target, 0, 0)
			time.Sleep(10 * time.Millisecond) // of fake time, in which the name server reports
		}
		fails(w.t, err, syscall.ENOSPC)
		for i := range saved {
			must(w.t, a.Remove(w.ctx, fmt.Sprint(i)))
		}
		w.Within(time.Minute, "a file fits again", func() error { return a.trySave("new", data) })
		w.check()
	})
}

func TestFilesCanBeRemovedAfterTheQuotaWasLoweredBelowTheirSize(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true, Chunkds: 3}, client.FileSystemOptions{}, func(w *world) {
		a, data := w.node(), pattern(1, 8*mib)
		const saved = 8
		for i := range saved {
			a.save(fmt.Sprint(i), data)
		}
		_, err := w.admin.SetTenant(w.ctx, layout.DefaultTenant, client.TenantChange{QuotaStored: new(uint64(16 * mib))})
		must(w.t, err)
		w.crashNameServer() // Its successor needs a new segment.
		w.Within(time.Minute, "new names are refused", func() error {
			if err := a.Mkdir(w.ctx, fmt.Sprint("d", time.Now().UnixNano()), 0); err != syscall.ENOSPC {
				return fmt.Errorf("mkdir returned %v", err)
			}
			return nil
		})
		for i := range saved {
			must(w.t, a.Remove(w.ctx, fmt.Sprint(i)))
		}
		w.Within(time.Minute, "a file fits again", func() error { return a.trySave("new", data[:mib]) })
		w.check()
	})
}
