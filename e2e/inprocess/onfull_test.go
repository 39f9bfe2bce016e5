package inprocess

import (
	"context"
	"errors"
	"testing"
	"time"

	"strake/client"
	"strake/node/export"
)

// fillCell writes to a new volume until the cell refuses, and closes it.
func fillCell(t *testing.T, cell *client.Cell, name string) {
	t.Helper()
	got[client.VolumeInfo](t)(cell.CreateVolume(t.Context(), name, client.VolumeOptions{Size: 1 << 30, K: 1, M: 1, Overcommit: true}))
	p := pattern(9, mib)
	for off, before := int64(0), int64(-1); off > before; { // a close returns unused space
		v := open(t, cell, name, writing)
		_, err := v.WriteAt(p, off)
		for before = off; err == nil; _, err = v.WriteAt(p, off) {
			off += mib
		}
		fails(t, "a write to a full cell", err, client.ErrNoSpace)
		closed(t, v)
		time.Sleep(2 * time.Second) // of the bubble's clock, for the heartbeats
	}
}

// writeUntilRefused writes pieces of 256 KiB from the start of a disk, up to n bytes.
func writeUntilRefused(ctx context.Context, d export.Disk, n int64) (err error) {
	for off := int64(0); off < n && err == nil; off += mib / 4 {
		err = d.Write(ctx, pattern(2, mib/4), off, false)
	}
	return err
}

func TestAnExportWaitsForSpaceWhileReadsAndDiscardsGoOn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := start(t, Options{Chunkds: 2, DiskBytes: 128 * mib}), t.Context()
		cell, want := c.Dial(), pattern(1, 2*block)
		create(t, cell, "v", 24*mib, 1, 1)
		d := exported(t, cell, export.Options{})
		diskWrite(t, d, want, 20*mib, true)
		succeeds(t, d.Close(ctx))
		fillCell(t, cell, "filler")

		for _, o := range []export.Options{{}, {WaitForSpace: true, IOTimeout: time.Minute}} {
			d = exported(t, cell, o)
			began := time.Now()
			fails(t, "a write that does not wait for ever", writeUntilRefused(ctx, d, 16*mib), client.ErrNoSpace)
			if waited := time.Since(began); waited < o.IOTimeout || d.WaitsForSpace() != nil {
				t.Errorf("it failed after %v, want %v; still waiting: %v", waited, o.IOTimeout, d.WaitsForSpace())
			}
			succeeds(t, d.Close(ctx))
		}

		d = exported(t, cell, export.Options{WaitForSpace: true})
		const writers = 8
		done := make(chan error, writers)
		for i := range int64(writers) {
			go func() { done <- d.Write(ctx, pattern(3, 2*mib), i*2*mib, false) }()
		}
		c.Within(time.Minute, "writes wait", func() error {
			if !errors.Is(d.WaitsForSpace(), client.ErrNoSpace) {
				return errors.New("none does")
			}
			return nil
		})
		diskHolds(t, d, want, 20*mib)
		succeeds(t, d.Discard(ctx, 20*mib, block), d.Flush(ctx))
		diskHolds(t, d, make([]byte, block), 20*mib)

		succeeds(t, cell.RemoveVolume(ctx, "filler", true))
		for range writers {
			succeeds(t, <-done)
		}
		diskHolds(t, d, pattern(3, 2*mib), 14*mib)
		succeeds(t, d.WaitsForSpace(), d.Close(ctx))
	})
}

// exportedAs exports a volume whose writes fail without space.
func exportedAs(t *testing.T, cell *client.Cell, name string) *export.Volume {
	t.Helper()
	return got[*export.Volume](t)(export.Open(t.Context(), cell, name, export.Options{}))
}
