package inprocess

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"strake/client"
)

// keepBusy writes one durable block a second behind the model until the test ends, so that the volume is never idle.
func keepBusy(t *testing.T, v *client.Volume, at int) {
	var writing sync.WaitGroup
	t.Cleanup(writing.Wait)
	writing.Go(func() {
		for ctx := t.Context(); ctx.Err() == nil; time.Sleep(time.Second) {
			if _, err := v.WriteAt(pattern(1, block), int64(at)); err == nil {
				_ = v.Flush(ctx) // it fails once the volume is closed
			}
		}
	})
}

// agedBesideAJournal returns a volume whose blocks were written in random order.
func agedBesideAJournal(t *testing.T, c *Cell, size int) (*client.Cell, *client.Volume, []byte) {
	cell, v := volume(t, c, 1<<30, 4, 2)
	model := make([]byte, size)
	keepBusy(t, v, size)
	writeShuffled(t, v, model, 0, size)
	return cell, v, model
}

// readInPieces reads the model's range in order. Small pieces come through read-ahead.
func readInPieces(t *testing.T, v *client.Volume, model []byte, piece int) {
	t.Helper()
	for at := 0; at < len(model); at += piece {
		holds(t, v, model[at:][:piece], int64(at))
	}
}

// relocatedOfSize fails unless between least and all of the model's bytes were rewritten.
func relocatedOfSize(t *testing.T, v *client.Volume, model []byte, least float64) {
	t.Helper()
	if moved := v.Stats().Relocated; float64(moved) < least*float64(len(model)) || moved > uint64(len(model)+mib) {
		t.Errorf("%d KiB of %d were rewritten", moved>>10, len(model)>>10)
	}
}

func TestWhatWasReadIsPutInOrderWhileWritesGoOn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, v, model := agedBesideAJournal(t, start(t, Options{Direct: true}), 32*mib)
		time.Sleep(20 * time.Second)
		if moved := v.Stats().Relocated; moved != 0 {
			t.Fatalf("%d bytes were rewritten before any read", moved)
		}
		readInPieces(t, v, model, 4*mib)
		if moved := v.Stats().Relocated; moved != 0 {
			t.Errorf("the first pass had to rewrite %d bytes", moved)
		}
		time.Sleep(20 * time.Second)
		relocatedOfSize(t, v, model, 1)
		readInPieces(t, v, model, 4*mib)
		readInPieces(t, v, model, 4*mib)
		time.Sleep(20 * time.Second)
		relocatedOfSize(t, v, model, 1)
		closed(t, v)
	})
}

func TestASecondPassStoresItsOwnBytes(t *testing.T) {
	for _, piece := range []int{128 << 10, 4 * mib} {
		t.Run(fmt.Sprint(piece), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				cell, v, model := agedBesideAJournal(t, start(t, Options{Direct: true}), 32*mib)
				readInPieces(t, v, model, piece)
				readInPieces(t, v, model, piece)
				time.Sleep(time.Second) // The background rewriting begins later.
				relocatedOfSize(t, v, model, 0.8)
				closed(t, v)
				frozenAs(t, cell, "v", model, 0)
			})
		})
	}
}

func TestReorderingNeverUndoesAWrite(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cell, v, model := agedBesideAJournal(t, start(t, Options{Direct: true}), 16*mib)
		var readers sync.WaitGroup
		for at := 0; at < len(model); at += 4 * mib {
			readInPieces(t, v, model, 4*mib)
			readers.Go(func() {
				for range 3 {
					_, err := v.ReadAt(make([]byte, 4*mib), int64(at))
					succeeds(t, err)
				}
			})
			age(t, v, model[:at+4*mib], uint64(at/mib))
			readers.Wait()
		}
		time.Sleep(20 * time.Second)
		if v.Stats().Relocated == 0 {
			t.Error("nothing was rewritten")
		}
		holds(t, v, model, 0)
		closed(t, v)
		frozenAs(t, cell, "v", model, 0)
	})
}

func TestReadsDoNotCopyWhatASnapshotHolds(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cell, v, model := agedBesideAJournal(t, start(t, Options{Direct: true}), 16*mib)
		freeze(t, cell, "v@s")
		frozen := slices.Clone(model)
		for range 3 {
			readInPieces(t, v, model, 4*mib)
			readInPieces(t, v, model, 4*mib)
			time.Sleep(15 * time.Second)
		}
		if moved := v.Stats().Relocated; moved != 0 {
			t.Errorf("%d bytes of the snapshot were copied", moved)
		}
		closed(t, v)
		frozenAs(t, cell, "v@s", frozen, 0)
	})
}

func TestReadsDoNotUseUpAStoredQuota(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Direct: true})
		cell, v, model := agedBesideAJournal(t, c, 16*mib)
		succeeds(t, errOf(cell.SetTenant(t.Context(), "default", client.TenantChange{QuotaStored: new(uint64(28 * mib))})))
		readInPieces(t, v, model, 4*mib)
		readInPieces(t, v, model, 4*mib)
		time.Sleep(time.Second)
		if moved := v.Stats().Relocated; moved != 0 {
			t.Errorf("%d bytes were copied, although the quota has no room for them", moved)
		}
		closed(t, v)
	})
}
