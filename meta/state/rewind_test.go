package state

import (
	"bytes"
	"fmt"
	"math/rand"
	"testing"

	"strake/internal/errs"
	"strake/internal/layout"
)

// Each seed builds a branch on which snapshots may share a seq, a root or both, and then rewinds to one of them.
func TestARewindLeavesTheSnapshotsAsTheyWere(t *testing.T) {
	for seed := range int64(100) {
		w, rnd := newRewinder(t), rand.New(rand.NewSource(seed))
		const snapshots = 5
		for i := range snapshots {
			w.write(rnd.Intn(2) == 0, rnd.Intn(2) == 0)
			w.snapshot(fmt.Sprint("s", i))
		}
		w.must(ResizeVolume{ID: w.id(), Volume: w.ref, SizeBytes: 2 << 20})
		name := fmt.Sprint("s", rnd.Intn(snapshots))
		if err := w.rewind(name, w.head().Epoch-1); errs.KindOf(err) != errs.Busy {
			t.Fatalf("seed %d: after another writer, got %v", seed, err)
		}
		if err := w.rewind(name, w.head().Epoch); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		view, head := w.View(), w.head()
		base, _ := view.FindSnapshot(w.ref, name)
		if branches, _ := view.StandOn(base.ID); len(branches) > 0 || view.CountSnapshots(head.Family) != snapshots {
			t.Fatalf("seed %d: %d branches stand on the base, of %d snapshots", seed, len(branches), view.CountSnapshots(head.Family))
		}
		if head.LastSeq != base.Seq || head.SizeBytes != 2<<20 {
			t.Fatalf("seed %d: got %+v from %+v", seed, head, base)
		}
		if _, err := Restore(bytes.NewReader(snapshotBytes(t, w.State))); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

func TestAChainOfRewindsIsBoundedAndItsSpaceIsCounted(t *testing.T) {
	const depth = 16
	w := newRewinder(t)
	w.snapshot("empty")
	for i := 0; i <= depth; i++ {
		w.write(true, false)
		w.snapshot("base")
		err := w.rewind("base", w.head().Epoch)
		if (err == nil) != (i < depth) {
			t.Fatalf("rewind %d: %v", i, err)
		}
		if err == nil {
			w.must(RemoveSnapshot{ID: w.id(), Volume: w.ref, Name: "base"})
		}
	}
	old := w.head()
	want := w.View().StoredByFamily(&old)
	w.must(RollbackVolume{ID: w.id(), Volume: w.ref, Snapshot: "empty"})
	head := w.head()
	if got := w.View().StoredByFamily(&head); got != want {
		t.Errorf("the volume stores %d bytes after it has left the chain, want %d", got, want)
	}
}

// rewinder is a state with one volume, which checks its invariants after each command.
type rewinder struct {
	*State
	t       *testing.T
	ref     VolumeRef
	segment layout.SegmentID
}

func newRewinder(t *testing.T) *rewinder {
	w := &rewinder{State: New(), t: t, ref: VolumeRef{Name: "v"}}
	w.must(FormCell{Cell: 1})
	for n := byte(1); n <= 2; n++ {
		w.must(RegisterServer{UUID: layout.UUID{n}, DataAddress: "d", ControlAddress: "c", Domain: string('a' + rune(n)),
			Devices: []DeviceReport{{UUID: layout.UUID{n, 1}, Total: 1 << 30, Incarnation: 1}}})
	}
	w.must(CreateVolume{ID: w.id(), Name: "v", SizeBytes: 1 << 20, Geometry: layout.Geometry{K: 1, M: 1}})
	w.must(OpenSession{ID: w.id(), Owner: "writer"})
	return w
}

func (w *rewinder) id() CommandID { return CommandID(w.View().Applied() + 1) }

func (w *rewinder) apply(c Command) error {
	r := w.Apply(w.View().Applied()+1, c)
	if err := w.View().Check(); err != nil {
		w.t.Fatalf("after %T%+v: %v", c, c, err)
	}
	return r.Err
}

func (w *rewinder) must(c Command) {
	if err := w.apply(c); err != nil {
		w.t.Fatalf("%T%+v: %v", c, c, err)
	}
}

func (w *rewinder) head() Volume {
	v, _ := w.View().Resolve(w.ref)
	return v
}

func (w *rewinder) snapshot(name string) {
	w.must(CreateSnapshots{ID: w.id(), Tag: true, Items: []SnapshotItem{{Volume: w.ref, Name: name}}})
}

func (w *rewinder) rewind(name string, epoch layout.Epoch) error {
	return w.apply(RollbackVolume{ID: w.id(), Volume: w.ref, Snapshot: name, RewindEpoch: epoch})
}

// write is one epoch, which may add a stripe and a root.
func (w *rewinder) write(stripe, root bool) {
	w.must(AcquireLease{ID: w.id(), Session: 1, Volume: w.ref})
	v := w.head()
	if stripe {
		w.segment++
		v.LastSeq++
		shard := ShardSeal{Count: 1, Length: 4096}
		w.must(AllocateSegments{ID: w.id(), Session: 1, Volume: v.ID, Epoch: v.Epoch, Count: 1,
			Placed: []PlacedSegment{{Geometry: v.Geometry, ShardLength: 1 << 20, Devices: []layout.DeviceID{1, 2}}}})
		w.must(OpenSegments{Segments: []layout.SegmentID{w.segment}})
		w.must(SealSegments{Volume: v.ID, Epoch: v.Epoch,
			Seals: []Seal{{Segment: w.segment, First: v.LastSeq, Last: v.LastSeq, Count: 1, Shards: []ShardSeal{shard, shard}}}})
	}
	if root {
		w.must(RecordRoot{Volume: v.ID, Epoch: v.Epoch, Root: Root{Number: v.Root.Number + 1, Covers: v.LastSeq, Page: []byte{1}}})
	}
	w.must(ReleaseLease{Session: 1, Volume: v.ID, Epoch: v.Epoch, LastSeq: v.LastSeq})
}
