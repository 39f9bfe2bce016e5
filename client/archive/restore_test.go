package archive_test

import (
	"strings"
	"testing"

	"strake/client/archive"
	"strake/client/checkpoint"
	"strake/internal/errs"
)

func (w *world) saveCheckpoint(run string, step int64, seed byte) {
	save, err := checkpoint.Begin(w.Context(), w.cell, run, step)
	w.must(err)
	name, err := checkpoint.CreateRankVolume(w.Context(), w.cell, save.ID(), 0, block)
	w.must(err)
	w.tag(name+"@written", block, writes{0: random(seed, block)})
	w.must(second(save.Commit(w.Context(), []int64{block}, []byte("layout"))))
}

func TestCheckpointsRestoreInTheirOrderOrWarn(t *testing.T) {
	inWorld(t, func(w *world) {
		w.saveCheckpoint("run", 9, 1)
		w.saveCheckpoint("run", 10, 2)
		for _, step := range []int64{10, 9} {
			w.must(second(w.store.CreateCheckpoint(w.Context(), w.cell, "run", step, archive.CreateOptions{})))
		}
		if list, err := w.store.List(w.Context(), "run"); err != nil || len(list) != 2 || list[0].Name != "run@step-9" {
			w.Errorf("got %+v, %v", list, err)
		}
		w.saveCheckpoint("other", 10, 3)
		as := archive.RestoreOptions{As: "other"}
		w.wantError(second(w.store.Restore(w.Context(), w.cell, "run@step-10", as)), errs.AlreadyExists, "other data")
		if r, err := w.store.Restore(w.Context(), w.cell, "run@step-9", as); err != nil || !strings.Contains(r.Warning, "in place of step 10") {
			w.Errorf("got %+v, %v", r, err)
		}
	})
}
