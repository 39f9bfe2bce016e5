package archive_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"strake/client"
	"strake/client/archive"
	"strake/client/checkpoint"
	"strake/e2e/inprocess"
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

func TestCheckpointsRestoreInTheirOrder(t *testing.T) {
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
		w.must(second(w.store.Restore(w.Context(), w.cell, "run@step-9", as)))
		w.wantOrder("other", 9, 10)
	})
}

// archiveSteps saves and archives checkpoints in the given order.
func (w *world) archiveSteps(run string, steps ...int64) {
	for _, step := range steps {
		w.saveCheckpoint(run, step, byte(step))
		w.must(second(w.store.CreateCheckpoint(w.Context(), w.cell, run, step, archive.CreateOptions{})))
	}
}

func (w *world) wantOrder(run string, want ...int64) {
	w.Helper()
	list, err := checkpoint.List(w.Context(), w.cell, run)
	w.must(err)
	var got []int64
	for _, c := range list {
		got = append(got, c.Step)
	}
	if !slices.Equal(got, want) {
		w.Errorf("the run %s has the steps %v, want %v", run, got, want)
	}
}

func TestARestoredCheckpointKeepsItsPlaceInTheOrder(t *testing.T) {
	inWorld(t, func(w *world) {
		order := []int64{100, 300, 200, 250}
		w.archiveSteps("run", order...)
		restore := func(into *world, steps ...int64) {
			for _, step := range steps {
				w.must(second(w.store.Restore(w.Context(), into.cell, fmt.Sprint("run@step-", step), archive.RestoreOptions{})))
			}
		}
		for _, step := range order {
			w.must(second(checkpoint.Remove(w.Context(), w.cell, "run", step)))
			restore(w, step)
			w.wantOrder("run", order...)
		}
		w.must(second(checkpoint.Remove(w.Context(), w.cell, "run", 200)))
		w.must(second(w.restoreAll(w.store, w.cell)))
		w.wantOrder("run", order...)

		other := w.neighbor()
		restore(other, 250, 100)
		other.saveCheckpoint("run", 400, 1)
		restore(other, 200)
		w.must(second(w.restoreAll(w.store, other.cell)))
		other.wantOrder("run", append(order, 400)...)
	})
}

func TestRestoreAllMarksTheVersionsThatTheSourceHasRemoved(t *testing.T) {
	inWorld(t, func(w *world) {
		w.publish("d@v1", "removed")
		w.must(w.cell.RemoveSnapshot(w.Context(), "d@v1"))
		w.publish("d@v2", "evicted")
		w.must(w.evict("d@v2"))
		w.publish("d@v3", "live")
		w.archiveSteps("run", 1)
		w.must(second(checkpoint.RemoveWith(w.Context(), w.cell, "run", 1, checkpoint.RemoveOptions{Now: true})))
		w.archiveSteps("run", 2)
		var marked []string
		w.must(w.store.RestoreAll(w.Context(), w.neighbor().cell, "", archive.RestoreOptions{}, func(r archive.Result, _ error) {
			if text, _ := json.Marshal(r); strings.Contains(string(text), `"version_removed":true`) {
				marked = append(marked, r.Name)
			}
		}))
		if !slices.Equal(marked, []string{"d@v1", "run@step-1"}) {
			w.Errorf("marked as removed: %v", marked)
		}
	})
}

func TestARestoreDropsAGeometryThatWouldNotSurviveAHost(t *testing.T) {
	inWorld(t, func(w *world) {
		w.must(second(w.cell.CreateVolume(w.Context(), "v", client.VolumeOptions{Size: mib, K: 2, M: 1})))
		w.archived("v@s")
		w.newCell(inprocess.Options{ServersPerHost: 2})
		for name, k := range map[string]int{"default": 0, "chosen": 2} {
			r, err := w.store.Restore(w.Context(), w.cell, "v@s", archive.RestoreOptions{As: name, K: k, M: k / 2})
			w.must(err)
			v, err := w.cell.Volume(w.Context(), name)
			if err != nil || v.K != max(k, 1) || strings.Contains(r.Warning, "geometry 2+1") != (k == 0) {
				w.Errorf("%s: got %d+%d, the warning %q, and %v", name, v.K, v.M, r.Warning, err)
			}
		}
	})
}
