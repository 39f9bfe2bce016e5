package inprocess

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"strake/client"
)

// age overwrites as many random blocks as the model has, in the model and in the volume.
func age(t *testing.T, v *client.Volume, model []byte, seed uint64) {
	t.Helper()
	r, blocks := rand.New(rand.NewPCG(seed, 1)), int64(len(model)/block)
	for i := range blocks {
		at := r.Int64N(blocks) * block
		copy(model[at:], pattern(seed<<20+uint64(i), block))
		v.WriteAsync(model[at:][:block], at)
	}
	flush(t, v)
}

// requestsFor reads the model's range of a 4+2 volume in whole stripes, and returns the
// number of shard requests for each. A volume in order takes four.
func requestsFor(t *testing.T, v *client.Volume, model []byte) float64 {
	t.Helper()
	before := v.Stats()
	for at := 0; at < len(model); at += 4 * mib {
		holds(t, v, model[at:][:4*mib], int64(at))
	}
	after := v.Stats()
	return float64(after.ShardRequests-before.ShardRequests-(after.ExtraRequests-before.ExtraRequests)) / float64(len(model)/(4*mib))
}

func collect(t *testing.T, v *client.Volume) client.CleanReport {
	t.Helper()
	report, err := v.Clean(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return report
}

func TestAnIdleVolumeIsPutBackInOrder(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const size = 24 * mib
		c := start(t, Options{Direct: true})
		cell, v := volume(t, c, 1<<40, 4, 2)
		model := pattern(1, size)
		write(t, v, model, 0)
		age(t, v, model, 2)
		if n := requestsFor(t, v, model); n < 8 {
			t.Errorf("%.1f requests for each stripe of an aged volume: the test tests little", n)
		}
		time.Sleep(15 * time.Second)
		if n := requestsFor(t, v, model); n != 4 {
			t.Errorf("%.1f requests for each stripe after the volume was idle, want 4", n)
		}
		collect(t, v)
		if moved := v.Stats().Relocated; float64(size+moved) > writeBar*size {
			t.Errorf("%d bytes were moved after %d were overwritten", moved, size)
		}
		c.Eventually("the old segments are freed", func() error { return storesAtMost(t, cell, size*spaceBar) })
		closed(t, v)
		frozenAs(t, cell, "v", model, 0)
	})
}

func TestSharedBlocksAreNotReordered(t *testing.T) {
	long(t)
	bubble(t, func(t *testing.T) {
		const half = 8 * mib
		c := start(t, Options{Direct: true, Client: unattended})
		cell, v := volume(t, c, 2*half, 4, 2)
		model := make([]byte, 2*half)
		writeShuffled(t, v, model, half, 2*half)
		freeze(t, cell, "v@s")
		frozen := slices.Clone(model)
		if report := collect(t, v); report.Moved != 0 {
			t.Errorf("blocks of a snapshot were moved: %+v", report)
		}
		if _, err := cell.CloneVolume(t.Context(), "v@s", "clone"); err != nil {
			t.Fatal(err)
		}
		clone, cloned := open(t, cell, "clone", writing), slices.Clone(model)
		writeShuffled(t, clone, cloned, 0, half)
		if report := collect(t, clone); report.Moved != half || report.Inherits != half {
			t.Errorf("want only the clone's own %d bytes moved: %+v", half, report)
		}
		holds(t, clone, cloned, 0)
		closed(t, clone)
		frozenAs(t, cell, "v@s", frozen, 0)

		if err := cell.RemoveVolume(t.Context(), "clone", true); err != nil {
			t.Fatal(err)
		}
		unfreeze(t, cell, "v@s")
		c.Eventually("the blocks are reordered once nothing shares them", func() error {
			if report := collect(t, v); report.Moved != half {
				return fmt.Errorf("%+v", report)
			}
			return nil
		})
		holds(t, v, model, 0)
		closed(t, v)
	})
}

func TestNothingIsReorderedWhenSpaceIsShort(t *testing.T) {
	long(t) // it also counts on the usual heartbeat interval, which race builds stretch
	bubble(t, func(t *testing.T) {
		const size, disk = 4 * mib, 128 * mib
		c := start(t, Options{Direct: true, Chunkds: 2, DiskBytes: disk, Client: unattended})
		cell, v := volume(t, c, size, 1, 1)
		model := make([]byte, size)
		writeShuffled(t, v, model, 0, size)
		closed(t, v)
		time.Sleep(time.Second) // until its unused segments no longer reserve space
		create(t, cell, "ballast", disk, 1, 1)
		ballast := open(t, cell, "ballast", writing)
		for at := int64(0); c.onDisks(t) < 2*disk*7/8; at += 2 * mib { // the rest would hold a second copy of v
			write(t, ballast, model[:2*mib], at)
			flush(t, ballast)
		}
		closed(t, ballast)
		time.Sleep(time.Second) // for heartbeats
		v = open(t, cell, "v", writing)
		if report := collect(t, v); report.Moved != 0 {
			t.Errorf("blocks were moved: %+v", report)
		}
		if err := cell.RemoveVolume(t.Context(), "ballast", true); err != nil {
			t.Fatal(err)
		}
		c.Eventually("they are reordered once there is space", func() error {
			if report := collect(t, v); report.Moved != size {
				return fmt.Errorf("%+v", report)
			}
			return nil
		})
		holds(t, v, model, 0)
		closed(t, v)
	})
}

// writeShuffled writes each block of a range once, in random order. That leaves no garbage.
func writeShuffled(t *testing.T, v *client.Volume, model []byte, from, to int) {
	t.Helper()
	copy(model[from:to], pattern(uint64(to), to-from))
	for _, i := range rand.New(rand.NewPCG(1, 1)).Perm((to - from) / block) {
		at := from + i*block
		v.WriteAsync(model[at:][:block], int64(at))
	}
	flush(t, v)
}

func storesAtMost(t *testing.T, cell *client.Cell, most float64) error {
	if n := storedOf(t, cell); float64(n) > most {
		return fmt.Errorf("%d MiB are stored, want at most %.0f", n/mib, most/mib)
	}
	return nil
}
