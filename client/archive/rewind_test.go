package archive_test

import (
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/fstest"
	"time"

	"strake/client/admin"
	"strake/client/archive"
	"strake/client/dataset"
	"strake/internal/skiptest"
)

func (w *world) storedBytes(volume string) uint64 {
	v, err := w.cell.Volume(w.Context(), volume)
	w.must(err)
	return v.StoredBytes
}

func (w *world) awaitStoredAtMost(volume string, limit uint64) {
	w.Helper()
	time.Sleep(2 * time.Minute) // The world has fake time.
	if stored := w.storedBytes(volume); stored > limit {
		w.Fatalf("%d bytes are stored, want at most %d", stored, limit)
	}
}

func TestAnEarlierBaseIsSharedAndCanBeEvictedOrRemoved(t *testing.T) {
	for name, drop := range map[string]func(*world, string) error{
		"evict":  (*world).evict,
		"remove": func(w *world, name string) error { return w.cell.RemoveSnapshot(w.Context(), name) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.importDataset("d@v1", random(1, 12*mib))
				oneVersion := w.storedBytes("d")
				w.importDataset("d@v2", random(2, 2*mib))
				w.must(second(dataset.Import(w.Context(), w.cell, "d@v3", dataset.ImportOptions{Base: "d@v1"})))
				w.must(drop(w, "d@v2"))
				w.awaitStoredAtMost("d", oneVersion+mib)
				w.must(drop(w, "d@v1"))
				w.awaitStoredAtMost("d", oneVersion+mib)
				w.must(w.evict("d@v3"))
				w.awaitStoredAtMost("d", mib)
			})
		})
	}
}

// checkVersion compares a version's files with a model.
func (w *world) checkVersion(name string, want fstest.MapFS) {
	tag, err := w.cell.OpenSnapshot(w.Context(), name)
	w.must(err)
	defer tag.Close()
	d, err := dataset.Open(w.Context(), tag, dataset.Options{})
	w.must(err)
	w.must(d.Verify(w.Context(), nil))
	if d.Len() != int64(len(want)) {
		w.Fatalf("%s has %d files, want %d", name, d.Len(), len(want))
	}
	for path, file := range want {
		if got, err := fs.ReadFile(d.FS(w.Context()), path); err != nil || !slices.Equal(got, file.Data) {
			w.Fatalf("%s has another %s: %v", name, path, err)
		}
	}
}

func TestATreeOfVersionsSurvivesRemovalEvictionAndCleaning(t *testing.T) {
	skiptest.Long(t, "moves much data")
	for seed := range uint64(2) {
		inWorld(t, func(w *world) {
			w.Logf("seed %d", seed)
			ctx, rnd, model := w.Context(), rand.New(rand.NewPCG(seed, 0)), map[string]fstest.MapFS{}
			pick := func() string { return slices.Sorted(maps.Keys(model))[rnd.IntN(len(model))] }
			for step := range byte(12) {
				name, base := fmt.Sprint("d@v", step), ""
				if step > 0 && rnd.IntN(6) > 0 {
					base = pick()
				}
				data := random(step, (1+rnd.IntN(2))*mib)
				files := fstest.MapFS{fmt.Sprint("file", rnd.IntN(3)): {Data: data}}
				r, err := dataset.Import(ctx, w.cell, name, dataset.ImportOptions{Base: base}, dataset.PathIn("files", files, "."))
				if err != nil || r.WrittenBytes > int64(len(data))+mib/8 {
					w.Fatalf("%s on %q wrote %d bytes for a file of %d: %v", name, base, r.WrittenBytes, len(data), err)
				}
				model[name] = fstest.MapFS{}
				maps.Copy(model[name], model[base])
				maps.Copy(model[name], files)

				if other := pick(); len(model) > 3 {
					w.must(w.cell.RemoveSnapshot(ctx, other))
					delete(model, other)
				}
				if other := pick(); rnd.IntN(4) == 0 {
					w.must(w.evict(other))
					w.must(second(w.store.Restore(ctx, w.cell, other, archive.RestoreOptions{})))
				}
				if step == 8 { // This has every snapshot compacted.
					w.must(second(w.cell.SetGeometry(ctx, "d", admin.GeometryOptions{K: 1, M: 1})))
				}
				time.Sleep(time.Duration(rnd.IntN(30)) * time.Second) // The world has fake time.
				for name, files := range model {
					w.checkVersion(name, files)
				}
			}
			time.Sleep(5 * time.Minute)
			if v, err := w.cell.Volume(ctx, "d"); err != nil || v.ReshapeBytes > 0 {
				w.Fatalf("%d bytes keep the former geometry, and wait for %q: %v", v.ReshapeBytes, v.WaitsFor, err)
			}
			for name, files := range model {
				w.checkVersion(name, files)
			}
		})
	}
}
