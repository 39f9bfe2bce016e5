package archive_test

import (
	"slices"
	"strings"
	"testing"

	"strake/client"
	"strake/client/archive"
	"strake/client/checkpoint"
	"strake/e2e/inprocess"
)

func TestAnUnreadableCheckpointStopsNoOtherAndKeepsItsArchive(t *testing.T) {
	inWorld(t, func(w *world) {
		p := client.Policy{Volume: "*", Checkpoints: true, KeepArchives: 1}
		w.saveStep("run", 1, 1)
		w.must(second(archive.ApplyPolicy(w.Context(), w.cell, p, w.store)))
		w.saveStep("run", 2, 2)
		gone := slices.Clone(w.servers.Chunkds)
		for range gone {
			w.servers.AddChunkd()
		}
		inprocess.KillAll(gone...)
		w.servers.Eventually("the servers are down", func() error {
			if s, err := w.cell.Status(w.Context()); err != nil || int(s.ServersDown) < len(gone) || int(s.ServersUp) < len(gone) {
				return client.NewError(client.ErrBusy, "status", "%+v, %v", s, err)
			}
			return nil
		})
		w.saveStep("run", 3, 3)
		w.saveStep("other", 1, 4)

		list, err := checkpoint.List(w.Context(), w.cell, "")
		w.must(err)
		for i, want := range []checkpoint.Info{{Run: "run", Step: 1, Problem: "yes"}, {Run: "run", Step: 2, Problem: "yes"}, {Run: "run", Step: 3}, {Run: "other", Step: 1}} {
			if got := list[i]; got.Run != want.Run || got.Step != want.Step || (got.Problem == "") != (want.Problem == "") {
				t.Errorf("checkpoint %d is %+v, want %+v", i, got, want)
			}
		}
		_, err = archive.ApplyPolicy(w.Context(), w.cell, p, w.store)
		if err == nil || !strings.Contains(err.Error(), "run step 2") || strings.Contains(err.Error(), "run step 1") {
			t.Errorf("the policy reports %v, want only the step that has no archive", err)
		}
		if got, want := w.intact(), []string{"other@step-1", "run@step-1", "run@step-3"}; !slices.Equal(got, want) {
			t.Errorf("the store has %v, want %v", got, want)
		}
	})
}
