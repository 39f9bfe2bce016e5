package archive_test

import (
	"strings"
	"testing"
	"testing/fstest"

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

func TestAVolumeThatWasRolledBackIsNotCalledAClone(t *testing.T) {
	inWorld(t, func(w *world) {
		w.importDataset("d@v1", random(1, mib))
		_, _, err := w.cell.RollbackVolume(w.Context(), "d@v1", false)
		w.must(err)
		w.wantError(w.evict("d@v1"), client.ErrBusy, "its volume builds on it")
	})
}
