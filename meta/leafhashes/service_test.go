package leafhashes

import (
	"bytes"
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

func (f fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f fixture) id() state.CommandID { return state.CommandID(1<<40 + f.Store.View().Applied()) }

// tag creates a volume with the tag v1, and returns the tag's ID.
func (f fixture) tag(volume string) uint64 {
	ref := state.VolumeRef{Name: volume}
	f.must(f.Store.Do(f.Context(), state.CreateVolume{ID: f.id(), Name: volume, SizeBytes: 4096}))
	f.must(f.Store.Do(f.Context(), state.CreateSnapshots{ID: f.id(), Tag: true, Items: []state.SnapshotItem{{Volume: ref, Name: "v1"}}}))
	tag, err := f.Store.View().FindSnapshot(ref, "v1")
	f.must(err)
	return uint64(tag.ID)
}

func (f fixture) store(tag uint64, leaves ...*pb.Leaf) error {
	_, err := f.StoreLeafHashes(f.Context(), &pb.StoreLeafHashesRequest{Snapshot: tag, Leaves: leaves})
	return err
}

func (f fixture) has(tag uint64, l *pb.Leaf) bool {
	r, err := f.FindLeafHashes(f.Context(), &pb.FindLeafHashesRequest{Snapshot: tag, Keys: []*pb.LeafKey{l.Key}})
	f.must(err)
	return len(r.Leaves) == 1 && bytes.Equal(r.Leaves[0].HashV2, l.HashV2)
}

func leaf(number, version int) *pb.Leaf {
	hash := bytes.Repeat([]byte{byte(version)}, 32)
	return &pb.Leaf{Key: &pb.LeafKey{Number: uint64(number), Locations: hash}, HashV1: hash, HashV2: hash}
}

func TestAVolumeKeepsTheLastVersionsOfALeafToItself(t *testing.T) {
	f := start(t)
	tag, other := f.tag("a"), f.tag("b")
	for version := range maxVersions + 1 {
		f.must(f.store(tag, leaf(7, version)))
		f.must(f.store(tag, leaf(7, version))) // A repeat displaces nothing.
	}
	for version := range maxVersions + 1 {
		if got := f.has(tag, leaf(7, version)); got != (version > 0) {
			t.Errorf("version %d is kept: %v", version, got)
		}
	}
	if f.has(other, leaf(7, 1)) || f.has(tag, leaf(8, 1)) {
		t.Error("another volume or another leaf has the hash")
	}
}

func TestMalformedRequestsAreRefused(t *testing.T) {
	f := start(t)
	tag := f.tag("a")
	if err := f.store(tag, &pb.Leaf{}); errs.KindOf(err) != errs.InvalidArgument {
		t.Errorf("a leaf without hashes: %v", err)
	}
	if err := f.store(tag, make([]*pb.Leaf, pb.MaxLeaves+1)...); errs.KindOf(err) != errs.TooLarge {
		t.Errorf("too many leaves: %v", err)
	}
}

func TestHashesEndWithTheirVolumesLastSnapshot(t *testing.T) {
	f := start(t)
	kept, removed := f.tag("kept"), f.tag("removed")
	f.must(f.store(kept, leaf(0, 0)))
	for number := range state.MaxPage + 1 {
		f.must(f.store(removed, leaf(number, 0)))
	}
	f.must(f.Store.Do(t.Context(), state.RemoveSnapshot{ID: f.id(), Volume: state.VolumeRef{Name: "removed"}, Name: "v1"}))
	sweeper := Sweeper{Store: f.Store}
	for range 2 {
		f.must(sweeper.Sweep(t.Context()))
	}
	if n := rows.Count(f.Store.View(), ""); n != 1 || !f.has(kept, leaf(0, 0)) {
		t.Errorf("%d rows are left, want that of the other volume", n)
	}
}
