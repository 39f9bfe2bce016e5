package annotation

import (
	"fmt"
	"strings"
	"testing"

	"strake/internal/errs"
	"strake/internal/task"
	"strake/meta/consensus/consensustest"
	"strake/meta/state"
	"strake/proto/pb"
)

type fixture struct {
	*testing.T
	*Service
}

func start(t *testing.T) fixture {
	store := consensustest.New(t, 2)
	store.Updating = task.NewSemaphore(task.Real, 1)
	return fixture{t, &Service{Store: store}}
}

// id returns a command ID that has not been used.
func (f fixture) id() state.CommandID { return state.CommandID(1<<40 + f.Store.View().Applied()) }

func (f fixture) do(cmd state.Command) {
	f.Helper()
	if err := f.Store.Do(f.Context(), cmd); err != nil {
		f.Fatal(err)
	}
}

func (f fixture) create(volume string) {
	f.do(state.CreateVolume{ID: f.id(), Name: volume, SizeBytes: 4096})
}

func (f fixture) set(volume, name, old, value string, want errs.Kind) {
	f.Helper()
	_, err := f.SetAnnotation(f.Context(), &pb.SetAnnotationRequest{Volume: volume, Name: name, Old: old, Value: value})
	if errs.KindOf(err) != want {
		f.Fatalf("set %s of %s: got %v, want %v", name, volume, err, want)
	}
}

func (f fixture) expect(volume, name, want string) {
	f.Helper()
	if r, err := f.GetAnnotation(f.Context(), &pb.GetAnnotationRequest{Volume: volume, Name: name}); err != nil || r.Value != want {
		f.Fatalf("%s of %s: got %v, %v, want %q", name, volume, r, err, want)
	}
}

func TestSetComparesAndSwapsWithinLimits(t *testing.T) {
	f := start(t)
	f.set("v", "a", "", "1", errs.NotFound)
	f.create("v")
	f.set("v", "a", "", "1", errs.OK)
	f.set("v", "a", "", "2", errs.Conflict)
	f.expect("v", "a", "1")
	f.set("v", "a", "1", "", errs.OK)
	f.expect("v", "a", "")
	f.set("v", "", "", "1", errs.InvalidArgument)
	f.set("v", "a", "", strings.Repeat("x", maxValue+1), errs.TooLarge)
	for i := range maxPerVolume {
		f.set("v", fmt.Sprint(i), "", "1", errs.OK)
	}
	f.set("v", "a", "", "1", errs.TooLarge)
	f.set("v", "0", "1", "2", errs.OK)
}

func TestAnnotationsFollowTheVolumeAndNotItsName(t *testing.T) {
	f, v := start(t), state.VolumeRef{Name: "v"}
	f.create("v")
	f.create("other")
	f.set("v", "a", "", "1", errs.OK)
	f.do(state.RemoveVolume{ID: f.id(), Volume: v})
	f.set("other", "a", "", "1", errs.OK) // prunes
	f.do(state.UndeleteVolume{ID: f.id(), Volume: v})
	f.do(state.CreateSnapshots{ID: f.id(), Items: []state.SnapshotItem{{Volume: v, Name: "s"}}})
	f.do(state.RollbackVolume{ID: f.id(), Volume: v, Snapshot: "s"})
	f.set("other", "a", "1", "2", errs.OK)
	f.expect("v", "a", "1")

	f.do(state.RemoveVolume{ID: f.id(), Volume: v, Now: true})
	f.create("v")
	f.expect("v", "a", "")
	f.set("other", "a", "2", "3", errs.OK)
	if n := rows.Count(f.Store.View(), ""); n != 1 {
		t.Errorf("%d rows remain, want only that of the other volume", n)
	}
}

func TestListPagesThroughLargeValues(t *testing.T) {
	f := start(t)
	f.create("v")
	f.set("v", "unrelated", "", "1", errs.OK)
	const count = 40
	for i := range count {
		f.set("v", fmt.Sprint("csi@", i), "", strings.Repeat("x", maxValue), errs.OK)
	}
	items, pages := 0, 0
	for from, more := "", true; more; more = from != "" {
		r, err := f.ListAnnotations(t.Context(), &pb.ListAnnotationsRequest{Prefix: "csi", From: from})
		if err != nil {
			t.Fatal(err)
		}
		items, pages, from = items+len(r.Items), pages+1, r.Next
	}
	if items != count || pages != 3 {
		t.Errorf("%d items on %d pages, want %d on 3", items, pages, count)
	}
}
