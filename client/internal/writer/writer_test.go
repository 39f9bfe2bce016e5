package writer

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"strake/client/internal/gc/clean"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/stripe"
)

const block = layout.BlockSize

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func mustWrite(t *testing.T, w *Writer, off int64, n int, fill byte) {
	t.Helper()
	_, err := w.WriteAt(t.Context(), bytes.Repeat([]byte{fill}, n), off, false)
	check(t, err)
}

func expect(t *testing.T, w *Writer, first layout.BlockNumber, want []byte) {
	t.Helper()
	got := make([]byte, len(want))
	check(t, w.cfg.ReadBlocks(t.Context(), got, first))
	if !bytes.Equal(got, want) {
		t.Fatalf("%d bytes at block %d differ from what was written", len(want), first)
	}
}

func TestWritesSurviveCheckpointsAndReopening(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, image, rnd := newMemCell(), make([]byte, 256*block), rand.New(rand.NewPCG(1, 2))
		for epoch := layout.Epoch(1); epoch <= 3; epoch++ {
			w := c.open(t, epoch)
			expect(t, w, 0, image)
			for i := range 60 {
				off, n := rnd.IntN(200*block), 1+rnd.IntN(48*block)
				if i%7 == 0 && (i < 30 || epoch == 3) {
					check(t, w.Clear(t.Context(), int64(off), int64(n+block), stripe.Discard))
					clear(image[(off+block-1)/block*block : (off+n+block)/block*block])
				} else {
					mustWrite(t, w, int64(off), n, byte(i))
					copy(image[off:], bytes.Repeat([]byte{byte(i)}, n))
				}
				if i == 30 {
					check(t, w.Checkpoint(t.Context()))
				}
			}
			expect(t, w, 0, image)
			check(t, w.Close(t.Context()))
			// Only discards after the last root make Close record another.
			if c.root.GetNumber() != uint64(epoch+epoch/3) || (c.root.Covers == uint64(c.last)) != (epoch == 3) {
				t.Fatalf("epoch %d: root %d covers seq %d of %d", epoch, c.root.GetNumber(), c.root.GetCovers(), c.last)
			}
		}
	})
}

func TestABarrierAndARootWaitForTheFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCell()
		w := c.open(t, 1)
		c.holdSyncs(true)
		mustWrite(t, w, 0, block, 1)
		w.Barrier(7, false)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		if err := w.Checkpoint(ctx); errs.KindOf(err) != errs.Deadline {
			t.Fatalf("a checkpoint without a flush: %v", err)
		}
		if synctest.Wait(); c.root != nil || len(c.barriers) > 0 {
			t.Fatalf("before the flush: root %v, barrier answers %v", c.root, c.barriers)
		}
		c.holdSyncs(false)
		if synctest.Wait(); c.root.GetCovers() != 1 || !slices.Equal(c.barriers, []layout.Seq{1}) {
			t.Fatalf("after the flush: root %v, barrier answers %v", c.root, c.barriers)
		}
	})
}

func TestAWriteWaitsAtTheMemoryCapUntilAFlushOrTheEnd(t *testing.T) {
	for _, want := range []errs.Kind{errs.OK, errs.LeaseLost} {
		synctest.Test(t, func(t *testing.T) {
			c := newMemCell()
			w := c.open(t, 1)
			c.holdSyncs(true)
			for i := range int64(4) {
				w.WriteAsync(make([]byte, 1<<20), i<<20, time.Time{})
			}
			result := make(chan error, 1)
			go func() {
				_, err := w.WriteAt(t.Context(), make([]byte, block), 0, false)
				result <- err
			}()
			if synctest.Wait(); len(result) > 0 {
				t.Fatalf("a write beyond the cap returned: %v", <-result)
			}
			if want == errs.OK {
				c.holdSyncs(false)
			} else {
				w.Lose(errs.New(want, "", "another writer came"))
			}
			if err := <-result; errs.KindOf(err) != want {
				t.Errorf("the write got %v, want %v", err, want)
			}
			if err := w.cfg.ReadBlocks(t.Context(), make([]byte, block), 0); errs.KindOf(err) != want {
				t.Errorf("a read got %v, want %v", err, want)
			}
		})
	}
}

// A batch is compacted in its buffer. That must not happen in an attempt that finds a map page
// missing, or the next attempt would move the wrong bytes.
func TestARelocationDropsOverwrittenBlocksThoughAMapPageIsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCell()
		w := c.open(t, 1)
		for i := range int64(300) { // more extents than fit into the root
			w.WriteAsync(bytes.Repeat([]byte{3}, block), (4+2*i*i*i)*block, time.Time{})
		}
		check(t, w.FlushAll(t.Context()))
		check(t, w.Checkpoint(t.Context()))
		for i := range int64(3) { // these are replayed, and need no page
			mustWrite(t, w, i*block, block, byte(i))
		}
		check(t, w.Close(t.Context()))
		var batch []clean.Live
		for _, s := range c.segments {
			list, err := w.cfg.Map.LiveIn(t.Context(), layout.SegmentID(s.Id))
			check(t, err)
			batch = append(batch, list...)
		}
		slices.SortFunc(batch, func(a, b clean.Live) int { return int(a.Start) - int(b.Start) })
		batch = batch[:4]

		w = c.open(t, 2)
		buf := w.cfg.Buffers.Get(len(batch) * block)
		for i, e := range batch {
			check(t, c.fetch(t.Context(), buf.Bytes[i*block:], e.Extent))
		}
		clean.Hash(batch, buf.Bytes)
		mustWrite(t, w, 0, block, 0xff)
		if len(w.cfg.Map.Missing(batch[3].Range)) == 0 {
			t.Fatal("no page is missing")
		}
		moved, wait, err := w.Relocate(t.Context(), batch, buf)
		if check(t, err); moved != 3 {
			t.Fatalf("%d blocks moved, want 3", moved)
		}
		check(t, wait(t.Context()))
		check(t, w.FlushAll(t.Context()))
		for first, fill := range map[layout.BlockNumber]byte{0: 0xff, 1: 1, 2: 2, 4: 3} {
			expect(t, w, first, bytes.Repeat([]byte{fill}, block))
		}
	})
}

func TestARootRetiresASegmentOnlyOnceItsSealIsConfirmed(t *testing.T) {
	c, ctx, first := newMemCell(), t.Context(), []layout.SegmentID{1}
	c.losesSealReplies = true
	w := c.open(t, 1)
	mustWrite(t, w, 0, layout.BlockSize, 1)
	check(t, w.Checkpoint(ctx))
	w.Vacate(first)
	mustWrite(t, w, 0, layout.BlockSize, 2)
	check(t, w.Checkpoint(ctx))
	if len(c.retired) > 0 {
		t.Fatalf("a root retired the segments %v, although the writer still repeats their seals", c.retired)
	}

	c.mu.Lock()
	c.losesSealReplies = false
	c.mu.Unlock()
	check(t, w.Seal(ctx, first))
	mustWrite(t, w, 0, layout.BlockSize, 3)
	check(t, w.Checkpoint(ctx))
	if !slices.Contains(c.retired, 1) {
		t.Errorf("after the seal, roots have retired only the segments %v", c.retired)
	}
}
