package filesystems

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"strake/client"
	"strake/e2e/inprocess"
	"strake/files"
	"strake/files/node"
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
			_, err = a.FS.Symlink(w.ctx, files.RootInode, fmt.Sprint("link", i), target, node.Creator{})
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

// setStoredQuota sets the tenant's quota, and does not wait until the nodes know of it.
func (w *world) setStoredQuota(bytes uint64) {
	w.t.Helper()
	_, err := w.admin.SetTenant(w.ctx, layout.DefaultTenant, client.TenantChange{QuotaStored: &bytes})
	must(w.t, err)
}

// appendUntilFull appends pieces of a size until one is refused, and returns the bytes that were accepted.
func (p *peer) appendUntilFull(h *node.Handle, size int) (accepted []byte) {
	for i := uint64(0); ; i++ {
		piece := pattern(i, size)
		n, err := h.Append(p.w.ctx, piece)
		accepted = append(accepted, piece[:n]...)
		if err != nil {
			fails(p.w.t, err, client.ErrNoSpace)
			return accepted
		}
	}
}

func TestEachAcceptedWriteIsCommittedWhenTheSpaceRunsOut(t *testing.T) {
	for name, c := range map[string]struct {
		quota uint64
		most  int
	}{"the tenant's quota": {24 * mib, 24 * mib}, "the cell": {0, 256 * mib}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, inprocess.Options{Direct: true, Chunkds: 3, DiskBytes: 160 * mib}, client.FileSystemOptions{Overcommit: true}, func(w *world) {
				w.setStoredQuota(c.quota)
				a := w.node()
				big, log := a.open("big", create), a.open("log", create)
				time.Sleep(3 * time.Second)
				data := a.appendUntilFull(big, mib-7)
				lines := a.appendUntilFull(log, 50_000)
				must(w.t, errors.Join(big.Close(w.ctx), log.Close(w.ctx)))
				if total := len(data) + len(lines); total > c.most || total < c.most/3 {
					w.t.Errorf("%d bytes were accepted", total)
				}
				b := w.node()
				b.sees("big", data)
				b.sees("log", lines)
				w.check()
			})
		})
	}
}

func TestWhatWasAcceptedBeforeAQuotaFellIsCommittedFromTheMargin(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true, Chunkds: 3}, client.FileSystemOptions{}, func(w *world) {
		w.node().save("filler", pattern(1, 32*mib))
		a, data, array := w.node(), pattern(2, 3*mib), pattern(3, 24*mib)
		buffered, mapped := a.open("buffered", create), a.open("mapped", create)
		a.write(buffered, data, 0)
		must(w.t, mapped.Truncate(w.ctx, uint64(len(array))))
		w.setStoredQuota(8 * mib)
		time.Sleep(2 * time.Second)
		for off := 0; off < len(array); off += mib {
			must(w.t, mapped.WriteBack(w.ctx, array[off:][:mib], uint64(off)))
		}
		must(w.t, errors.Join(buffered.Sync(w.ctx), mapped.Close(w.ctx)))
		fails(w.t, buffered.Truncate(w.ctx, 100*mib), syscall.ENOSPC)
		if more := a.appendUntilFull(buffered, mib); len(more) > 0 {
			w.t.Errorf("new writes have taken %d bytes of the margin", len(more))
		}
		must(w.t, buffered.Close(w.ctx))
		b := w.node()
		b.sees("buffered", data)
		b.sees("mapped", array)
	})
}

func TestAFullCellHasAMarginForMappedPages(t *testing.T) {
	skiptest.Long(t, "it fills a cell")
	inWorld(t, inprocess.Options{Direct: true, Chunkds: 3, DiskBytes: 160 * mib}, client.FileSystemOptions{Overcommit: true}, func(w *world) {
		a, b, array := w.node(), w.node(), pattern(1, 512*kib)
		filler, mapped := a.open("filler", create), b.open("mapped", create)
		must(w.t, mapped.Truncate(w.ctx, uint64(len(array))))
		a.appendUntilFull(filler, mib)
		a.appendUntilFull(filler, 32*kib)
		must(w.t, errors.Join(mapped.WriteBack(w.ctx, array, 0), mapped.Close(w.ctx), filler.Close(w.ctx)))
		a.sees("mapped", array)
	})
}
