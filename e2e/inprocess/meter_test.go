package inprocess

import (
	"errors"
	"testing"

	"strake/client"
)

// TestAMeterCountsEveryCallInItsClass, by name, and keeps it when the handle is closed.
func TestAMeterCountsEveryCallInItsClass(t *testing.T) {
	bubble(t, func(t *testing.T) {
		meter, ctx := &client.Meter{}, t.Context()
		c := start(t, Options{Network: slowNetwork(), Chunkds: 2, Client: client.Config{Meter: meter}})
		cell, v := volume(t, c, mib, 1, 1)
		_, added := cell.AddClass(ctx, client.Class{Name: "nightly"})
		p := pattern(1, block)
		write(t, v, p, 0)
		async := v.WriteAsync(p, block).Wait(ctx)
		fails(t, "a write past the end", v.WriteAsync(p, mib).Wait(ctx), client.ErrOutOfRange)
		flush(t, v)
		_, plain := v.ReadAt(p, 0)
		_, vector := v.Readv(ctx, [][]byte{p}, 0)
		_, other := v.ReadIn(ctx, "nightly", p[:100], 0)
		if err := errors.Join(added, async, plain, vector, other, v.Discard(ctx, 0, 3*block), v.Close()); err != nil {
			t.Fatal(err)
		}
		by := map[string]client.Usage{}
		for _, u := range meter.Usage() {
			by[u.Class] = u
		}
		own, nightly := by["training"], by["nightly"]
		want := func(what string, got client.Operations, done, failed, bytes uint64) {
			if got.Done != done || got.Failed != failed || got.Bytes != bytes || got.Took <= 0 {
				t.Errorf("%s: %+v, want %d done, %d failed, %d bytes", what, got, done, failed, bytes)
			}
		}
		want("writes", own.Writes, 2, 1, 2*block)
		want("flushes", own.Flushes, 1, 0, 0)
		want("discards", own.Clears, 1, 0, 3*block)
		want("reads", own.Reads, 2, 0, 2*block)
		want("reads in a class of their own", nightly.Reads, 1, 0, 100)
		if own.Volume != v.Name() || own.Replies < 6 || nightly.Replies == 0 {
			t.Errorf("volume %q has %d and %d replies", own.Volume, own.Replies, nightly.Replies)
		}
	})
}
