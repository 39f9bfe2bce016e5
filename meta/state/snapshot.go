package state

import (
	"bytes"
	"fmt"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/plantedbug"
	"strake/meta/state/internal/catalog"
)

func (c CreateSnapshots) check() error {
	op := "create snapshots"
	if len(c.Items) == 0 || len(c.Items) > MaxGroup {
		return errs.New(errs.InvalidArgument, op, "%d volumes given, expected 1 to %d", len(c.Items), MaxGroup).WithHint("split them into groups")
	}
	for _, i := range c.Items {
		if err := catalog.CheckRef(i.Volume, op); err != nil {
			return err
		}
		if err := layout.CheckName("snapshot", i.Name); err != nil {
			return errs.As(err, errs.InvalidArgument, "%s", op)
		}
	}
	return nil
}

// apply validates every item before it takes any snapshot.
func (c CreateSnapshots) apply(t *machine, r *Result) error {
	seen := map[string]bool{}
	volumes := make([]*Volume, len(c.Items))
	for i, item := range c.Items {
		v, err := item.resolve(t)
		if err != nil {
			return err
		}
		if c.Tag && v.IsIndex() {
			return errs.New(errs.InvalidArgument, "create tag", "%s is a file system, which has snapshots but no tags", v.FullName()).
				WithHint("use `strake snapshot create`, or import a directory with `strake dataset import`")
		}
		key := catalog.SnapshotKey(v.FamilyID(), item.Name)
		if seen[key] {
			return errs.New(errs.InvalidArgument, "create snapshots", "%s@%s is named twice", v.FullName(), item.Name).WithHint("name each snapshot once")
		}
		seen[key], volumes[i] = true, v
	}
	kind := PlainSnapshot
	if c.Tag {
		kind = TagSnapshot
	}
	for i, item := range c.Items {
		v := t.Volume(volumes[i].ID) // an earlier item may have changed the same volume
		t.takeSnapshot(v, item.Name, kind, item.Seq, c.AtUnix, r)
	}
	r.Volume = volumes[0].ID
	return nil
}

// resolve returns the item's volume, or an error if the snapshot cannot be taken now. StaleEpoch means that
// the leader must ask the writer for a new barrier.
func (i SnapshotItem) resolve(t *machine) (*Volume, error) {
	v, err := t.Resolve("create snapshot", i.Volume)
	if err != nil {
		return nil, err
	}
	op := "create snapshot " + v.FullName() + "@" + i.Name
	switch {
	case v.Removed:
		return nil, errs.New(errs.NotFound, op, "the volume is removed").WithHint("restore it with `strake volume undelete`")
	case v.IsData():
		return nil, v.NotInFileSystem(op)
	case v.FileSystem.Cache:
		return nil, errs.New(errs.InvalidArgument, op, "a cache has no snapshots, because they would keep what it must evict")
	case v.Holder == 0 && v.Unsealed > 0:
		return nil, errs.New(errs.Busy, op, "its writer is gone and recovery has not finished").WithHint("retry shortly")
	case v.Holder != 0 && !v.Closed:
		return nil, errs.New(errs.Busy, op, "%s is recovering it", t.Owner(v.Holder)).WithHint("retry shortly")
	case v.Holder != 0 && i.Epoch != v.Epoch:
		return nil, errs.New(errs.StaleEpoch, op, "%s writes it under epoch %d, not %d", t.Owner(v.Holder), v.Epoch, i.Epoch).WithHint("ask its writer for a barrier")
	case v.Holder != 0 && i.Seq < v.Root.Covers:
		return nil, errs.New(errs.StaleEpoch, op, "seq %d, but a newer map root covers seq %d", i.Seq, v.Root.Covers).WithHint("ask its writer for another barrier")
	case v.Holder != 0 && i.Seq < v.FileSystem.Floor:
		return nil, errs.New(errs.StaleEpoch, op, "seq %d, but the name server has freed what was dropped before seq %d", i.Seq, v.FileSystem.Floor)
	}
	return v, t.nameFree(op, v, i.Name)
}

// nameFree checks that the snapshot name is unused, and that the family has fewer than MaxSnapshots.
func (t *machine) nameFree(op string, v *Volume, name string) error {
	if id, taken := t.SnapshotNames.Get(catalog.SnapshotKey(v.FamilyID(), name)); taken {
		f, _ := t.Snapshots.Get(id)
		return errs.New(errs.AlreadyExists, op, "a %v with that name already exists", f.Kind).WithHint("choose another name")
	}
	if n := t.CountSnapshots(v.FamilyID()); n >= MaxSnapshots {
		return errs.New(errs.TooLarge, op, "the volume has %d snapshots, at most %d are allowed", n, MaxSnapshots).WithHint("remove some with `strake snapshot rm`")
	}
	return nil
}

// takeSnapshot records a snapshot at seq, or at the end of the log if the volume has no writer. If the
// branch's newest snapshot has a higher seq, it uses that seq, and so includes later flushed writes.
func (t *machine) takeSnapshot(v *Volume, name string, kind SnapshotKind, seq layout.Seq, at uint64, r *Result) *Frozen {
	if v.Holder == 0 {
		seq = v.LastSeq
	}
	if last := t.Newest(v.ID); last != nil {
		seq = max(seq, last.Seq)
	}
	t.dropKept(v, r)
	t.Last.Snapshot++
	f := &Frozen{ID: t.Last.Snapshot, Volume: v.ID, Family: v.FamilyID(), Name: name, Kind: kind, Seq: seq, Epoch: v.Epoch,
		Root: v.Root, SizeBytes: v.SizeBytes, Last: t.Last.Segment, AtUnix: at}
	for _, cut := range v.Cuts {
		if cut.Seq > v.Root.Covers && cut.Seq < seq {
			f.Cuts = append(f.Cuts, cut)
		}
	}
	f.First = layout.SegmentID(min(t.Replayed.First(uint64(v.ID)), t.Unsealed.First(uint64(v.ID)), uint64(f.Last)))
	t.PutSnapshot(f)
	t.PutVolume(v)
	r.emit(SnapshotCreated{Snapshot: f.ID, Volume: v.ID, Seq: seq})
	return f
}

func (c RemoveSnapshot) check() error { return checkSnapshotRef("remove snapshot", c.Volume, c.Name) }

func checkSnapshotRef(op string, v VolumeRef, name string) error {
	if err := catalog.CheckRef(v, op); err != nil {
		return err
	}
	return errs.As(layout.CheckName("snapshot", name), errs.InvalidArgument, "%s", op)
}

func (c RemoveSnapshot) apply(t *machine, r *Result) error {
	f, err := t.ResolveSnapshot("remove snapshot", c.Volume, c.Name)
	if err != nil {
		return err
	}
	r.Volume = f.Volume
	if len(f.Holds) > 0 {
		return errs.New(errs.Busy, "remove tag "+c.Name, "it is held by %s", f.Holds[0]).WithHint("release the hold with `strake tag release VOLUME@TAG --by HOLDER`")
	}
	t.removeSnapshot(f, r)
	return nil
}

// removeSnapshot deletes a snapshot, or hides it while a branch or reader depends on it. FreeSegments
// reclaims the space later.
func (t *machine) removeSnapshot(f *Frozen, r *Result) {
	if !f.Removed {
		r.emit(SnapshotRemoved{Snapshot: f.ID, Volume: f.Volume, Name: f.Name})
	}
	f.Removed, f.Holds = true, nil
	t.PutSnapshot(f)
	t.dropUnused(f, r)
}

// dropUnused deletes a removed snapshot's record if no branch or reader depends on it.
func (t *machine) dropUnused(f *Frozen, r *Result) {
	if !f.Removed || t.Branches.Owns(uint64(f.ID)) || t.Pinned.Owns(uint64(f.ID)) && !plantedbug.Is(plantedbug.PinForgotten) {
		return
	}
	t.Snapshots.Delete(f.ID)
	t.UnfileSnapshot(f)
	r.emit(SnapshotGone{Snapshot: f.ID, Volume: f.Volume})
	v := t.Volume(f.Volume)
	t.scheduleFreeing(v)
	t.PutVolume(v)
	t.releaseUnused(v, r)
}

// scheduleFreeing schedules a FreeSegments pass over the volume's retired segments, some of which may no
// longer be needed. A purged volume needs no pass, because the leader keeps checking all its segments.
func (t *machine) scheduleFreeing(v *Volume) {
	switch {
	case v.Purged || !t.Retired.Owns(uint64(v.ID)):
	case v.Freeing:
		v.FreeAgain = true
	default:
		v.Freeing, v.FreeAfter = true, 0
	}
}

// releaseUnused detaches a volume from an origin that it no longer needs. It also deletes the record of a
// purged volume that has no snapshots or segments left. v must be a current copy of the record.
func (t *machine) releaseUnused(v *Volume, r *Result) {
	has := t.SnapshotTree.BySeq.First(v.ID, 0, 0) != 0
	if v.Origin != 0 && t.detached(v, has) {
		origin := t.SnapshotOf(v.Origin)
		v.Origin, v.Behind = 0, false
		t.PutVolume(v)
		t.dropUnused(origin, r)
	}
	if v.Purged && !has && !t.ByVolume.Owns(uint64(v.ID)) {
		t.DropVolume(v.ID)
		r.emit(VolumeGone{Volume: v.ID})
	}
}

// detached reports whether neither the head nor any snapshot of a branch refers to its origin's data. has is
// true if the branch has snapshots.
func (t *machine) detached(v *Volume, has bool) bool {
	switch {
	case v.Purged && !has:
		return true
	case v.Flat == 0:
		return false
	case !has:
		return true
	}
	oldest, _ := t.Snapshots.Get(t.SnapshotTree.ByRoot.First(v.ID, 0, 0))
	return oldest.Root.Number >= v.Flat
}

func (c FreeSegments) check() error { return nil }

// apply checks the next batch of retired segments, and indexes those that are no longer needed as deletable.
// That index is derived, so a server that rebuilt it in Restore already has them there.
func (c FreeSegments) apply(t *machine, r *Result) error {
	v := t.Volume(c.Volume)
	if v == nil || !v.Freeing {
		r.Repeat = true
		return nil
	}
	r.Volume = v.ID
	seen := 0
	t.Retired.Ascend(uint64(v.ID), uint64(v.FreeAfter), func(id uint64) bool {
		v.FreeAfter = layout.SegmentID(id)
		if s := t.Segment(layout.SegmentID(id)); !t.Needed(s, v) {
			t.Refile(s, v)
		}
		seen++
		return seen < MaxSegmentList
	})
	if seen < MaxSegmentList {
		v.Freeing, v.FreeAgain, v.FreeAfter = v.FreeAgain, false, 0
	}
	t.PutVolume(v)
	return nil
}

func (c HoldTag) check() error {
	if err := checkSnapshotRef("hold tag", c.Volume, c.Name); err != nil {
		return err
	}
	return errs.As(layout.CheckName("holder", c.By), errs.InvalidArgument, "hold tag")
}

func (c HoldTag) apply(t *machine, r *Result) error {
	f, err := t.ResolveSnapshot("hold tag", c.Volume, c.Name)
	if err != nil {
		return err
	}
	op := fmt.Sprintf("hold tag %s", c.Name)
	r.Volume = f.Volume
	at, held := slices.BinarySearch(f.Holds, c.By)
	switch {
	case f.Kind != TagSnapshot:
		return errs.New(errs.InvalidArgument, op, "it is a %v; only tags can be held", f.Kind).WithHint("create a tag with `strake tag create`")
	case held != c.Release:
		r.Repeat = true
		return nil
	case len(f.Holds) == MaxHolds && !c.Release:
		return errs.New(errs.TooLarge, op, "it already has %d holds, the maximum", MaxHolds).WithHint("release unused holds with `strake tag release`")
	case c.Release:
		f.Holds = slices.Delete(slices.Clone(f.Holds), at, at+1)
	default:
		f.Holds = slices.Insert(slices.Clone(f.Holds), at, c.By)
	}
	t.PutSnapshot(f)
	r.emit(TagHeld{Snapshot: f.ID, By: c.By, Released: c.Release})
	return nil
}

func (c MarkTagReady) check() error {
	switch {
	case len(c.Digest) != DigestBytes:
		return errs.New(errs.InvalidArgument, "mark tag ready", "the digest has %d bytes, expected %d", len(c.Digest), DigestBytes)
	case len(c.DigestV2) != 0 && len(c.DigestV2) != DigestBytes:
		return errs.New(errs.InvalidArgument, "mark tag ready", "the version 2 digest has %d bytes, expected %d", len(c.DigestV2), DigestBytes)
	}
	return nil
}

// apply records a tag's digests. A second computation must match the first, or one of them is wrong.
func (c MarkTagReady) apply(t *machine, r *Result) error {
	f := t.SnapshotOf(c.Snapshot)
	if f == nil || f.Removed {
		r.Repeat = true // removed meanwhile
		return nil
	}
	r.Volume = f.Volume
	if f.Digest != nil {
		err := c.agreesWith(f)
		r.Repeat = err == nil
		return err
	}
	if f.Kind != TagSnapshot {
		return errs.New(errs.InvalidArgument, "mark tag ready", "%s is a %v, not a tag", f.Name, f.Kind)
	}
	f.Digest, f.Blocks = slices.Clone(c.Digest), c.Blocks
	if len(c.DigestV2) > 0 {
		f.DigestV2, f.BlocksV2 = slices.Clone(c.DigestV2), c.BlocksV2
	}
	t.PutSnapshot(f)
	r.emit(TagReady{Snapshot: f.ID})
	return nil
}

// agreesWith compares the digests of the versions that both the command and the tag have.
func (c MarkTagReady) agreesWith(f *Frozen) error {
	conflict := func(has []byte, hasBlocks uint64, got []byte, gotBlocks uint64) error {
		if bytes.Equal(has, got) && hasBlocks == gotBlocks {
			return nil
		}
		return errs.New(errs.Conflict, "mark tag ready", "tag %s has digest %x of %d blocks, not %x of %d", f.Name, has, hasBlocks, got, gotBlocks).
			WithHint("the tag's data may be corrupt: run `strake tag verify`")
	}
	if err := conflict(f.Digest, f.Blocks, c.Digest, c.Blocks); err != nil || f.DigestV2 == nil || len(c.DigestV2) == 0 {
		return err
	}
	return conflict(f.DigestV2, f.BlocksV2, c.DigestV2, c.BlocksV2)
}
