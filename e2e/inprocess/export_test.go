package inprocess

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"strake/client"
	"strake/node/export"
)

func exported(t *testing.T, cell *client.Cell, o export.Options) *export.Volume {
	t.Helper()
	d, err := export.Open(t.Context(), cell, "v", o)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func diskWrite(t *testing.T, d export.Disk, p []byte, off int64, fua bool) {
	t.Helper()
	if err := d.Write(t.Context(), p, off, fua); err != nil {
		t.Fatal(err)
	}
}

func diskHolds(t *testing.T, d export.Disk, want []byte, off int64) {
	t.Helper()
	got := make([]byte, len(want))
	if err := d.Read(t.Context(), got, off); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("read at %d: first difference at %d, error %v", off, firstDifference(got, want), err)
	}
}

func TestExtentsListWhatIsAllocated(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const size = 256 << 30
		cell, v := volume(t, start(t, Options{Chunkds: 2}), size, 1, 1)
		write(t, v, pattern(1, 4*block), 0)
		write(t, v, pattern(2, 2*block), 64*mib-block) // across the first window's end
		write(t, v, pattern(3, 10), size-10)
		if err := v.Discard(t.Context(), block, block); err != nil {
			t.Fatal(err)
		}
		check := func(off, n int64, want ...client.Extent) {
			t.Helper()
			var got []client.Extent
			for e, err := range v.Extents(t.Context(), off, n) {
				if err != nil {
					t.Fatal(err)
				}
				got = append(got, e)
			}
			if !slices.Equal(got, want) {
				t.Errorf("%d bytes at %d: got %v, want %v", n, off, got, want)
			}
		}
		at := func(off, n int64) client.Extent { return client.Extent{Offset: off, Length: n} }
		for range 2 { // for the writer, and then for a reader
			check(0, size, at(0, block), at(2*block, 2*block), at(64*mib-block, 2*block), at(size-block, block))
			check(10, 2*block, at(10, block-10), at(2*block, 10))
			check(mib, mib)
			closed(t, v)
			v = open(t, cell, "v", client.OpenOptions{})
		}
		var last error
		for _, last = range v.Extents(t.Context(), size, 1) {
		}
		fails(t, "extents past the end", last, client.ErrOutOfRange)
		closed(t, v)
	})
}

func TestConcurrentUnalignedRequestsKeepTheirNeighbours(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cell := start(t, Options{Chunkds: 3}).Dial()
		create(t, cell, "v", mib, 2, 1)
		d := exported(t, cell, export.Options{})
		want := pattern(1, 16*block)
		for _, size := range []int{512, 700} {
			diskWrite(t, d, pattern(2, len(want)), 0, false)
			var all sync.WaitGroup
			for i, off := 0, 0; off < len(want); i, off = i+1, off+size {
				part := want[off:min(off+size, len(want))]
				if i%5 == 4 {
					clear(part)
				}
				all.Go(func() {
					var err error
					if i%5 == 4 {
						err = d.Zero(t.Context(), int64(off), int64(len(part)))
					} else {
						err = d.Write(t.Context(), part, int64(off), i%3 == 0)
					}
					if err != nil {
						t.Error(err)
					}
				})
			}
			all.Wait()
			diskHolds(t, d, want, 0)
		}
	})
}

func TestAWriteWithFUASurvivesAPowerCut(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3})
		cell := c.Dial()
		create(t, cell, "v", mib, 2, 1)
		want := pattern(1, 64*block)
		diskWrite(t, exported(t, cell, export.Options{}), want, 0, true)
		cell.Abandon()
		cutAndRestart(c)
		diskHolds(t, eventuallyExported(t, c, export.Options{Force: true}), want, 0)
	})
}

func cutAndRestart(c *Cell) {
	CutPowerAll(c.Chunkds...)
	for _, s := range c.Chunkds {
		s.Restart()
	}
}

func eventuallyExported(t *testing.T, c *Cell, o export.Options) (d *export.Volume) {
	t.Helper()
	cell := c.Dial()
	c.Eventually("the volume opens", func() (err error) {
		d, err = export.Open(t.Context(), cell, "v", o)
		return err
	})
	return d
}

func TestAnExportWaitsForServersUnlessItHasATimeout(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 2})
		cell := c.Dial()
		create(t, cell, "v", mib, 1, 1)
		d, want := exported(t, cell, export.Options{}), pattern(1, block)
		diskWrite(t, d, want, 0, true)
		impatient := exported(t, cell, export.Options{ReadOnly: true, IOTimeout: 100 * time.Millisecond})
		KillAll(c.Chunkds...)
		done := make(chan error, 2)
		got := make([]byte, block)
		go func() { done <- d.Read(t.Context(), got, 0) }()
		go func() { done <- d.Write(t.Context(), want, block, true) }()
		fails(t, "a read with a timeout", impatient.Read(t.Context(), make([]byte, block), 0), client.ErrDeadline, client.ErrUnavailable)
		c.Eventually("explain says what the export waits for", func() error {
			e, err := cell.ExplainVolume(t.Context(), "v")
			if err == nil && e.Blocked == nil {
				err = fmt.Errorf("nothing is blocked: %+v", e.Findings)
			}
			return err
		})
		for _, s := range c.Chunkds {
			s.Restart()
		}
		if err := errors.Join(<-done, <-done); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("after the servers came back: %v", err)
		}
	})
}

func TestAFencedExportNeverAcknowledgesAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 2})
		cell := c.Dial()
		create(t, cell, "v", mib, 1, 1)
		d, p := exported(t, cell, export.Options{Reconnect: true}), pattern(1, block)
		diskWrite(t, d, p, 0, true)
		closed(t, open(t, c.Dial(), "v", forced))
		c.Eventually("the idle export notices", func() error {
			if d.Refresh(t.Context()); d.Err() == nil {
				return errors.New("it is not fenced")
			}
			return nil
		})
		ctx := t.Context()
		for what, err := range map[string]error{"write": d.Write(ctx, p, 0, false), "read": d.Read(ctx, p, 0),
			"flush": d.Flush(ctx), "zero": d.Zero(ctx, 0, block), "close": d.Close(ctx)} {
			fails(t, what, err, client.ErrLeaseLost)
		}
	})
}

func TestAnExportContinuesAfterItsSessionExpired(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 2})
		cell := c.Dial()
		create(t, cell, "v", mib, 1, 1)
		d, want := exported(t, cell, export.Options{Reconnect: true}), pattern(1, 2*block)
		diskWrite(t, d, want[:block], 0, false)
		before := d.Position()
		endSession(t, c, "v")
		c.Eventually("the export has a new lease", func() error {
			if err := d.Refresh(t.Context()); err != nil || d.Position().Epoch == before.Epoch {
				return fmt.Errorf("position %+v, error %v", d.Position(), err)
			}
			return nil
		})
		diskWrite(t, d, want[block:], block, false)
		diskHolds(t, d, want, 0)
	})
}

// crashed writes without a flush, ends the writer as a crash would, and returns its position.
func crashed(t *testing.T, c *Cell, p []byte) *client.Position {
	t.Helper()
	cell := c.Dial()
	create(t, cell, "v", 4*mib, 1, 1)
	var at client.Position
	d := exported(t, cell, export.Options{Acknowledged: func(p client.Position) { at = p }})
	for off := 0; off < len(p); off += block {
		diskWrite(t, d, p[off:off+block], int64(off), false)
	}
	cell.Abandon()
	return &at
}

func TestAnExportResumesWithItsUnflushedWrites(t *testing.T) {
	bubble(t, func(t *testing.T) {
		for _, recovered := range []bool{false, true} {
			c, want := start(t, Options{Chunkds: 2}), pattern(1, 8*block)
			at := crashed(t, c, want)
			if recovered { // a reader has the volume recovered, which changes nothing in it
				endSession(t, c, "v")
				closed(t, open(t, c.Dial(), "v", client.OpenOptions{}))
			}
			diskHolds(t, exported(t, c.Dial(), export.Options{Resume: at}), want, 0)
		}
	})
}

func TestAnExportDoesNotResumeAfterAnotherWriter(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 2})
		at := crashed(t, c, pattern(1, block))
		other := open(t, c.Dial(), "v", forced)
		_, err := export.Open(t.Context(), c.Dial(), "v", export.Options{Resume: at})
		fails(t, "resume", err, client.ErrConflict)
		write(t, other, pattern(2, block), 0) // the attempt has not fenced it
		closed(t, other)
	})
}

// The power cut keeps any part of what was not synced. Whatever it keeps, the export must
// either have every acknowledged write or refuse, and keep refusing.
func TestAnExportDoesNotResumeWithoutAnAcknowledgedWrite(t *testing.T) {
	bubble(t, func(t *testing.T) {
		refused := 0
		for seed := uint64(1); seed <= 10 && refused == 0; seed++ {
			c, want := start(t, Options{Chunkds: 2, Seed: seed}), pattern(seed, 64*block)
			at := crashed(t, c, want)
			cutAndRestart(c)
			cell := c.Dial()
			resume := func(ctx context.Context) (*export.Volume, error) {
				return export.Open(ctx, cell, "v", export.Options{Resume: at})
			}
			var d *export.Volume
			c.Eventually("the resume is decided", func() (err error) {
				if d, err = resume(t.Context()); errors.Is(err, client.ErrConflict) {
					return nil
				}
				return err
			})
			if d != nil {
				diskHolds(t, d, want, 0)
				continue
			}
			refused++
			_, err := resume(t.Context())
			fails(t, "a second resume", err, client.ErrConflict)
		}
		if refused == 0 {
			t.Error("no power cut lost a write")
		}
	})
}
