package writer

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"strake/internal/errs"
	"strake/internal/membudget"
)

func TestAWriterBorrowsWithinItsBudgetAndRepays(t *testing.T) {
	for name, end := range map[string]func(*testing.T, *memCell, *Writer){
		"flushed": func(t *testing.T, c *memCell, w *Writer) {
			c.holdSyncs(false)
			synctest.Wait()
			check(t, w.FlushAll(t.Context()))
		},
		"aborted": func(_ *testing.T, _ *memCell, w *Writer) { w.Abort(errs.New(errs.Closed, "", "the test aborts it")) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newMemCell()
				c.memory.Add(MaxPiece)
				w := c.open(t, 1)
				c.holdSyncs(true)
				accepted := writeMiBs(w, 24)
				synctest.Wait()
				if want := (w.cfg.MemoryCap + MaxPiece) >> 20; accepted.Load() != want {
					t.Errorf("the writer holds %d MiB, want %d", accepted.Load(), want)
				}
				expectFree(t, &c.memory, 0)
				end(t, c, w)
				synctest.Wait()
				expectFree(t, &c.memory, MaxPiece)
			})
		})
	}
}

// writeMiBs writes in the background, and counts the writes that have been submitted.
func writeMiBs(w *Writer, count int64) *atomic.Int64 {
	var accepted atomic.Int64
	go func() {
		for i := range count {
			w.WriteAsync(make([]byte, 1<<20), i<<20, w.began)
			accepted.Add(1)
		}
	}()
	return &accepted
}

func expectFree(t *testing.T, b *membudget.Budget, want int64) {
	t.Helper()
	if b.Free() != want {
		t.Errorf("%d bytes of the budget are free, want %d", b.Free(), want)
	}
}
