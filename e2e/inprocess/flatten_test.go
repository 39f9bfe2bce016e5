package inprocess

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"strake/client"
)

// TestAFlattenedCloneNeedsItsParentNoMore flattens one clone that has a writer and one that has none, and
// then removes the parent.
func TestAFlattenedCloneNeedsItsParentNoMore(t *testing.T) {
	bubble(t, func(t *testing.T) {
		timing := quick()
		timing.CleanAfter = 100 * time.Millisecond
		c := start(t, Options{Client: client.Config{Internal: client.InternalConfig{CleanEvery: 100 * time.Millisecond, CloseHeaders: 1}}, Timing: timing})
		cell, v := volume(t, c, 32*mib, 4, 2)
		base, mine := pattern(1, 12*mib), pattern(2, 3*mib)
		write(t, v, base, 0)
		freeze(t, cell, "v@a")
		closed(t, v)
		for _, name := range []string{"idle", "open"} {
			if _, err := cell.CloneVolume(t.Context(), "v@a", name); err != nil {
				t.Fatal(err)
			}
		}
		w := open(t, cell, "open", writing)
		write(t, w, mine, mib)
		flush(t, w)
		want := slices.Clone(base)
		copy(want[mib:], mine)
		for _, name := range []string{"idle", "open"} {
			info, err := cell.FlattenVolume(t.Context(), name, false)
			if err != nil || !info.Flattening || info.Origin != "v@a" {
				t.Fatalf("%+v %v", info, err)
			}
			c.Eventually(name+" is flat", func() error {
				if info, err = cell.Volume(t.Context(), name); err != nil || info.Flattening || info.Origin != "" || info.Inherited != 0 {
					return fmt.Errorf("%+v %v", info, err)
				}
				return nil
			})
		}
		holds(t, w, want, 0)
		closed(t, w)
		if err := cell.RemoveVolume(t.Context(), "v", true); err != nil {
			t.Fatal(err)
		}
		c.Eventually("the parent is gone for good", func() error {
			s, err := cell.Status(t.Context())
			a, _ := cell.Volume(t.Context(), "idle")
			b, _ := cell.Volume(t.Context(), "open")
			if err != nil || s.Segments > a.Segments+b.Segments {
				return fmt.Errorf("%d segments, %d are the clones' %v", s.Segments, a.Segments+b.Segments, err)
			}
			return nil
		})
		frozenAs(t, cell, "idle", base, 0)
		frozenAs(t, cell, "open", want, 0)
		again, err := cell.FlattenVolume(t.Context(), "idle", false)
		if err != nil || again.Flattening {
			t.Errorf("%+v %v", again, err)
		}
	})
}

// TestWhatARollbackLeftBehindComesBackByItself rolls a volume back, overwrites every second block that it
// inherited, and removes all snapshots. The space must be reclaimed without any further request. A volume
// whose origin snapshot still exists is left alone.
func TestWhatARollbackLeftBehindComesBackByItself(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const size = 16 * mib
		timing := quick()
		timing.CleanAfter = 100 * time.Millisecond
		c := start(t, Options{Client: client.Config{Internal: client.InternalConfig{CloseHeaders: 1}}, Timing: timing})
		cell, v := volume(t, c, size, 4, 2)
		model := pattern(1, size)
		write(t, v, model, 0)
		freeze(t, cell, "v@a")
		write(t, v, pattern(2, size), 0)
		closed(t, v)
		_, kept, err := cell.RollbackVolume(t.Context(), "v@a", false)
		if err != nil {
			t.Fatal(err)
		}
		v = open(t, cell, "v", writing)
		for i := range int64(size / block / 2) {
			copy(model[2*i*block:], pattern(uint64(i+3), block))
			v.WriteAsync(model[2*i*block:][:block], 2*i*block)
		}
		closed(t, v)
		unfreeze(t, cell, kept.Name)
		c.Eventually("what the volume was is given back", func() error {
			if n := storedOf(t, cell); n > 2*size*3/2*6/5 {
				return fmt.Errorf("%d MiB are stored", n/mib)
			}
			return nil
		})
		if info, err := cell.Volume(t.Context(), "v"); err != nil || info.Flattening || info.Origin != "v@a" {
			t.Errorf("it stands on a snapshot that people want: %+v %v", info, err)
		}
		unfreeze(t, cell, "v@a")
		c.Eventually("nothing but what is live is stored", func() error {
			info, err := cell.Volume(t.Context(), "v")
			if err != nil || info.Origin != "" || info.StoredBytes > size*3/2*6/5 {
				return fmt.Errorf("%d MiB are stored, %+v %v", info.StoredBytes/mib, info, err)
			}
			return nil
		})
		frozenAs(t, cell, "v", model, 0)
	})
}
