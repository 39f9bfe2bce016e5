package agent

import (
	"fmt"
	"testing"

	"strake/client/checkpoint"
	"strake/internal/errs"
)

func TestACheckpointHandleLivesAsLongAsItsConnection(t *testing.T) {
	n := startNode(t, 0)
	a := n.connect("coordinator")
	metadata, err := a.conn.NewBuffer(t.Context(), 5)
	a.must(err)
	defer metadata.Free()
	copy(metadata.Bytes, "hello")

	var save, load openedCheckpoint
	a.must(a.call("checkpoint.begin", params{"name": "run", "step": 7}, &save))
	a.must(a.call("checkpoint.create_rank", params{"id": save.ID, "rank": 0, "size": 10}, &none{}))
	a.must(a.call("checkpoint.commit", params{"handle": save.Handle, "buffer": metadata.Number, "rank_bytes": []int{10}}, &none{}))
	a.must(a.call("checkpoint.open", params{"name": "run"}, &load))
	a.must(a.call("checkpoint.metadata", params{"handle": load.Handle, "buffer": a.buffer.Number}, &none{}))
	if got := string(a.buffer.Bytes[:load.MetadataBytes]); load.ID != save.ID || got != "hello" {
		t.Fatalf("opened %s with metadata %q, want %s and hello", load.ID, got, save.ID)
	}
	a.refused("a missing rank", a.call("checkpoint.rank", params{"handle": load.Handle, "rank": 1}, &none{}), errs.OutOfRange)
	a.refused("committing a load", a.call("checkpoint.commit", params{"handle": load.Handle}, &none{}), errs.InvalidArgument)
	a.refused("removing without a step", a.call("checkpoint.remove", params{"name": "run"}, &none{}), errs.InvalidArgument)
	a.refused("removing under a load", a.call("checkpoint.remove", params{"name": "run", "step": 7}, &none{}), errs.Busy)

	a.must(a.call("checkpoint.begin", params{"name": "run", "step": 8}, &save))
	a.conn.Close()
	n.awaitReleased()
	b := n.connect("successor")
	b.must(b.call("checkpoint.remove", params{"name": "run", "step": 7}, &none{}))
	b.must(b.call("checkpoint.prune", params{"name": "run"}, &none{}))
	if left, err := n.admin.Volumes(t.Context(), "", false); err != nil || len(left) != 0 {
		t.Fatalf("volumes left: %v, %v", left, err)
	}
}

func TestAProcessMayGoBackOnceItHasLoadedFromTheRun(t *testing.T) {
	t.Parallel()
	n := startNode(t, 0)
	save, err := checkpoint.Begin(t.Context(), n.admin, "run", 50)
	a := n.connect("loader")
	a.must(err)
	_, err = save.Commit(t.Context(), []int64{0}, nil)
	a.must(err)

	var load openedCheckpoint
	a.must(a.call("checkpoint.open", params{"name": "default/run"}, &load))
	a.refused("saving before a load", a.call("checkpoint.begin", params{"name": "run", "step": 10}, &none{}), errs.AlreadyExists)
	a.must(a.call("checkpoint.begin", params{"name": "run", "step": 10, "overwrite": true}, &none{}))
	a.must(a.call("checkpoint.rank", params{"handle": load.Handle, "rank": 0}, &none{}))
	a.conn.Close()
	n.connect("saver").begin(10)
}

func TestALibraryThatNamesNoCallerLosesNoHigherStepAndNoOtherJobsCheckpoint(t *testing.T) {
	t.Parallel()
	n := startNode(t, 0)
	save := func(a *application, step int) (removal checkpoint.Removal) {
		metadata, err := a.conn.NewBuffer(t.Context(), 5)
		a.must(err)
		defer metadata.Free()
		a.must(a.call("checkpoint.commit", params{"handle": a.begin(step).Handle, "buffer": metadata.Number, "rank_bytes": []int{0}}, &none{}))
		a.must(a.call("checkpoint.prune", params{"name": "run", "keep": 1}, &removal))
		return removal
	}
	first, second := n.connect("first"), n.connect("second")
	var got string
	for _, r := range []checkpoint.Removal{save(first, 1), save(first, 3), save(first, 2), save(second, 4)} {
		got += fmt.Sprint(r.Steps, r.Undeletable, "; ")
	}
	if want := "[] []; [1] []; [] []; [3 2] [3 2]; "; got != want {
		t.Errorf("removed and undeletable steps: got %s, want %s", got, want)
	}
}
