package reconcile

import (
	"testing"

	"strake/meta/state"
)

func TestABranchIsNotFlattenedInVain(t *testing.T) {
	const all = 3 * 1024 // the origin's blocks
	for name, c := range map[string]struct {
		tag, rotated bool
		inherited    uint64 // 0 means that the branch is not counted
		want         bool
	}{
		"uncounted, with a tag":          {tag: true},
		"uncounted, with a snapshot":     {},
		"half, with a tag":               {tag: true, inherited: all / 2},
		"half, with tags that rotate":    {tag: true, rotated: true, inherited: all / 2, want: true},
		"half, with a snapshot":          {inherited: all / 2, want: true},
		"next to nothing, despite a tag": {tag: true, inherited: 1, want: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, DefaultLimits(), 2)
			parent := state.VolumeRef{ID: w.halfEmpty("v", 1)}
			w.must(state.CreateSnapshots{ID: w.next(), Items: []state.SnapshotItem{{Volume: parent, Name: "a"}}})
			clone := state.VolumeRef{ID: w.must(state.CloneVolume{ID: w.next(), Volume: parent, Snapshot: "a", Name: "x"}).Volume}
			for _, name := range []string{"first", "second"} {
				w.must(state.AcquireLease{ID: w.next(), Session: w.session, Volume: clone})
				w.write(clone.ID)
				if v, _ := w.state.View().Volume(clone.ID); c.inherited > 0 {
					root := state.Root{Number: v.Root.Number + 1, Covers: v.LastSeq, Page: []byte{1}, Live: c.inherited + 1, Own: 1, Pages: 1}
					w.must(state.RecordRoot{Volume: v.ID, Epoch: v.Epoch, Root: root})
				}
				w.released(clone.ID)
				w.must(state.CreateSnapshots{ID: w.next(), Tag: c.tag, Items: []state.SnapshotItem{{Volume: clone, Name: name}}})
			}
			first, _ := w.state.View().FindSnapshot(clone, "first")
			w.must(state.RemoveSnapshot{ID: w.next(), Volume: clone, Name: "first"})
			if second, _ := w.state.View().FindSnapshot(clone, "second"); c.tag {
				w.must(state.MarkTagReady{Snapshot: second.ID, Digest: make([]byte, state.DigestBytes)})
			}
			if c.rotated {
				w.planner.SnapshotRemoved(w.state.View(), &first)
			}
			w.must(state.RemoveVolume{ID: w.next(), Volume: parent, Now: true})
			w.plans(10)
			if v, _ := w.state.View().Volume(clone.ID); v.Flattening != c.want {
				t.Fatalf("flattening is %v, want %v", v.Flattening, c.want)
			}
			w.must(state.RemoveSnapshot{ID: w.next(), Volume: clone, Name: "second"})
			w.plans(10)
			if v, _ := w.state.View().Volume(clone.ID); !v.Flattening {
				t.Error("it is not flattened after its last snapshot is removed")
			}
		})
	}
}

func TestAChainOfRemovedOriginsIsWeighedAsAWhole(t *testing.T) {
	w := newWorld(t, DefaultLimits(), 2)
	w.halfEmpty("v", 1024)
	ref := state.VolumeRef{Name: "v"}
	for range 2 { // The second origin holds nothing itself.
		w.must(state.CreateSnapshots{ID: w.next(), Items: []state.SnapshotItem{{Volume: ref, Name: "a"}}})
		w.must(state.RollbackVolume{ID: w.next(), Volume: ref, Snapshot: "a", RewindEpoch: 1})
		w.must(state.RemoveSnapshot{ID: w.next(), Volume: ref, Name: "a"})
	}
	w.plans(10)
	if v, _ := w.state.View().Resolve(ref); !v.Flattening {
		t.Errorf("the volume keeps its origins: %+v", v)
	}
}
