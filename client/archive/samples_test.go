package archive_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"strake/client"
	"strake/client/dataset"
	"strake/e2e/inprocess"
)

// The third version is based on the first, so its import rolls the volume back.
func TestAStandbyHasTheSamplesOfEveryVersion(t *testing.T) {
	onTwoSites(t, inprocess.Options{}, func(s *sites) {
		ctx := s.Context()
		s.follow()
		versions := []struct{ name, base, file string }{{"d@v1", "", "a.txt"}, {"d@v2", "", "b.txt"}, {"d@v3", "d@v1", "c.txt"}}
		for _, v := range versions {
			files := fstest.MapFS{v.file: {Data: []byte(strings.Repeat("line\n", 5000) + v.name)}}
			s.must(second(dataset.Import(ctx, s.cell, v.name, dataset.ImportOptions{Index: true, Base: v.base}, dataset.PathIn("files", files, "."))))
			s.ready(v.name)
			s.create(v.name)
			s.awaitStep(v.name)
		}
		for _, v := range versions {
			tag, err := s.second.cell.OpenSnapshot(ctx, v.name)
			s.must(err)
			defer tag.Close()
			d, err := dataset.Open(ctx, tag, dataset.Options{})
			s.must(err)
			s.must(d.Verify(ctx, nil))
			samples, err := d.Samples(ctx)
			s.must(err)
			last, err := samples.Read(ctx, []int64{samples.Len() - 1})
			if err != nil || string(last[0].Line) != v.name {
				t.Errorf("the last sample of %s is %+v: %v", v.name, last, err)
			}
		}
	})
}

func TestVersionsOnBothSidesOfAnImportsRollbackFreeTheirSpace(t *testing.T) {
	inWorld(t, func(w *world) {
		ctx := w.Context()
		storesAtMost := func(limit uint64) {
			w.servers.Eventually("the space is free", func() error {
				v, err := w.cell.Volume(ctx, "d")
				if err == nil && v.StoredBytes > limit {
					err = fmt.Errorf("%d bytes are stored, want at most %d", v.StoredBytes, limit)
				}
				return err
			})
		}
		w.importDataset("d@v1", random(1, 3*mib))
		oneVersion, err := w.cell.Volume(ctx, "d")
		w.must(err)
		w.importDataset("d@v2", random(2, 3*mib))
		w.must(second(dataset.Import(ctx, w.cell, "d@v3", dataset.ImportOptions{Base: "d@v1"})))
		w.ready("d@v3")
		w.must(w.cell.RemoveSnapshot(ctx, "d@v2"))
		storesAtMost(oneVersion.StoredBytes + mib)

		w.wantError(w.evict("d@v1"), client.ErrBusy, "its volume builds on it")
		w.must(w.evict("d@v3"))
		w.must(second(w.cell.FlattenVolume(ctx, "d", false)))
		w.servers.Eventually("the base is evicted", func() error { return w.evict("d@v1") })
		storesAtMost(mib)

		// Now that the dataset has evicted versions, a base stays free to be evicted.
		w.importDataset("d@v4", random(4, mib))
		w.importDataset("d@v5", random(5, mib))
		w.must(second(dataset.Import(ctx, w.cell, "d@v6", dataset.ImportOptions{Base: "d@v4"})))
		w.must(w.evict("d@v4"))
	})
}

func TestRemovingTheBaseOfARolledBackDatasetCopiesNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		ctx := w.Context()
		w.importDataset("d@v1", random(1, 24*mib))
		w.importDataset("d@v2", []byte("small"))
		w.must(second(dataset.Import(ctx, w.cell, "d@v3", dataset.ImportOptions{Base: "d@v1"})))
		before, err := w.cell.Volume(ctx, "d")
		w.must(err)
		w.must(w.cell.RemoveSnapshot(ctx, "d@v2"))
		w.must(w.cell.RemoveSnapshot(ctx, "d@v1"))
		time.Sleep(2 * time.Minute) // The world has fake time.
		if after, err := w.cell.Volume(ctx, "d"); err != nil || after.StoredBytes > before.StoredBytes+mib {
			t.Errorf("the stored bytes went from %d to %d: %v", before.StoredBytes, after.StoredBytes, err)
		}
	})
}
