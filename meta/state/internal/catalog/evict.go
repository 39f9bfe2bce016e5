package catalog

import (
	"bytes"
	"crypto/sha256"
	"strings"
	"unicode/utf8"

	"strake/internal/errs"
	"strake/internal/layout"
)

// An evicted tag is a snapshot of an empty, hidden branch of its volume, so it needs no segment.
// Staging moves it to the branch that holds the restored data. Hidden branches are purged volume
// records, as after a rollback, and are deleted with their last snapshot.

// maxArchiveURL limits Eviction.URL, in bytes.
const maxArchiveURL = 1024

// Eviction says where the data of an evicted tag is. The zero value means that the data is in the cell ("on
// flash").
type Eviction struct {
	URL    string `cbor:"1,keyasint,omitempty" since:"9"`
	Digest []byte `cbor:"2,keyasint,omitempty" since:"9"` // version 2, which the tag itself may lack
}

// Check refuses an Eviction that names no archive.
func (e Eviction) Check() error {
	if !strings.HasPrefix(e.URL, "s3://") || len(e.URL) > maxArchiveURL || !utf8.ValidString(e.URL) || len(e.Digest) != sha256.Size {
		return errs.New(errs.InvalidArgument, "evict tag", "expected an s3:// URL of at most %d bytes, and a digest", maxArchiveURL)
	}
	return nil
}

// OnFlash refuses an operation that needs the data of an evicted tag.
func (t *Tables) OnFlash(op string, f *Frozen) error {
	if f.Evicted.URL == "" {
		return nil
	}
	name := t.Volume(f.Volume).FullName() + "@" + f.Name
	// The error omits the store, because the caller may be another tenant that the tag is shared with.
	return errs.New(errs.Conflict, op, "the tag %s is evicted to an archive", name).WithHint("bring it back with `strake stage %s --wait`", name)
}

// ResolveOnFlash is ResolveSnapshot that refuses an evicted tag.
func (t *Tables) ResolveOnFlash(op string, ref VolumeRef, name string) (*Frozen, error) {
	f, err := t.ResolveSnapshot(op, ref, name)
	if err != nil {
		return nil, err
	}
	return f, t.OnFlash(op, f)
}

// Evictable returns copies of a tag and of its volume, if the tag may be evicted or already is.
func (t *Tables) Evictable(id layout.SnapshotID, epoch uint64, to Eviction) (f *Frozen, head *Volume, err error) {
	const op = "evict tag"
	f = t.SnapshotOf(id)
	if f == nil || f.Removed {
		return nil, nil, errs.New(errs.NotFound, op, "there is no snapshot %d", id)
	}
	branch := t.Volume(f.Volume)
	head, err = t.Resolve(op, VolumeRef{Tenant: branch.Tenant, Name: branch.Name})
	switch {
	case err != nil || head.FamilyID() != f.Family:
		err = errs.New(errs.NotFound, op, "the volume %s is removed", branch.FullName())
	case f.EvictionEpoch != epoch || f.Evicted.URL != "" && f.Evicted.URL != to.URL:
		err = errs.New(errs.Conflict, op, "another process has evicted the tag, or removed its archive").WithHint("run the command again")
	case f.Digest == nil:
		err = errs.New(errs.InvalidArgument, op, "%s is not a tag with a digest", f.Name)
	case f.DigestV2 != nil && !bytes.Equal(f.DigestV2, to.Digest):
		err = errs.New(errs.Corrupt, op, "the archive has the digest %x, but the tag has %x", to.Digest, f.DigestV2)
	case f.Evicted.URL != "":
	case len(f.Holds) > 0:
		err = errs.New(errs.Busy, op, "it is held by %s", f.Holds[0]).WithHint("release the hold with `strake tag release VOLUME@TAG --by HOLDER`")
	case t.Pinned.Owns(uint64(id)):
		err = errs.New(errs.Busy, op, "it is open").WithHint("stop its readers and unmount it")
	case t.Branches.Owns(uint64(id)):
		err = errs.New(errs.Busy, op, "a volume was cloned from it or rolled back to it, or a restored snapshot builds on it").
			WithHint("remove that, or run `strake volume flatten` for a volume")
	}
	return f, head, err
}

// MoveToEmptyBranch evicts a tag.
func (t *Tables) MoveToEmptyBranch(f Frozen, head *Volume, to Eviction) {
	t.Last.Volume++
	branch := &Volume{ID: t.Last.Volume, SizeBytes: f.SizeBytes, Geometry: head.Geometry, Closed: true}
	t.MakeBranch(branch, head)
	f.shareDataOf(&Frozen{Volume: branch.ID})
	f.Evicted = Eviction{to.URL, bytes.Clone(to.Digest)}
	t.PutSnapshot(&f)
}

// shareDataOf makes f refer to the data of another snapshot.
func (f *Frozen) shareDataOf(of *Frozen) {
	f.Volume, f.Seq, f.Epoch, f.Root, f.Cuts, f.First, f.Last = of.Volume, of.Seq, of.Epoch, of.Root, of.Cuts, of.First, of.Last
	f.Compacted, f.LastCopy = of.Compacted, of.LastCopy
}

// MakeBranch makes v a hidden branch of head, and stores both records.
func (t *Tables) MakeBranch(v, head *Volume) {
	head.Family = head.FamilyID() // a volume whose Family is 0 is assumed to have no other branches
	v.Tenant, v.Name, v.Class, v.Family, v.Removed, v.Purged = head.Tenant, head.Name, head.Class, head.Family, true, true
	t.PutVolume(head)
	t.PutVolume(v)
}

// Adoptable returns copies of a snapshot and of its volume, if nothing else depends on the volume.
func (t *Tables) Adoptable(id layout.SnapshotID, mayBeClone bool) (*Frozen, *Volume, error) {
	const op = "adopt snapshot"
	f := t.SnapshotOf(id)
	if f == nil || f.Removed || t.Volume(f.Volume).Removed {
		return nil, nil, errs.New(errs.NotFound, op, "snapshot %d is gone, or already adopted", id)
	}
	v := t.Volume(f.Volume)
	switch {
	case !layout.IsScratchVolume(v.Name):
		return nil, nil, errs.New(errs.NotFound, op, "snapshot %d is not that of a restore, or already adopted", id)
	case v.Holder != 0 || v.Unsealed > 0:
		return nil, nil, errs.New(errs.Busy, op, "%s is still being written", v.FullName()).WithHint("retry shortly")
	case v.Family != 0 || v.Origin != 0 && !mayBeClone || t.SnapshotTree.BySeq.First(v.ID, 0, id) != 0 || t.Branches.Owns(uint64(id)):
		return nil, nil, errs.New(errs.Conflict, op, "%s has been used for something else", v.FullName()).WithHint("remove it with `strake volume rm`")
	}
	return f, v, nil
}

// SpareOriginTag changes a branch's origin from a tag to a hidden copy of that tag, so that the tag can
// still be evicted. It does nothing unless the tag is the newest snapshot of its own branch, because before
// version 13 a copy must not precede another snapshot.
func (t *Tables) SpareOriginTag(branch layout.VolumeID) {
	v := t.Volume(branch)
	origin := t.SnapshotOf(v.Origin)
	if origin == nil || origin.Kind != TagSnapshot || origin.Removed {
		return
	}
	if newest := t.Newest(origin.Volume); newest.Seq != origin.Seq || newest.Root.Number != origin.Root.Number {
		return
	}
	v.Origin = t.HiddenCopy(origin).ID
	t.PutVolume(v)
}

// Stage gives an evicted tag the data of a scratch volume's snapshot f, which the caller then
// removes. It returns the branch that the tag has left.
func (t *Tables) Stage(f *Frozen, scratch *Volume, volume, name string) (layout.VolumeID, error) {
	const op = "stage tag"
	ref := VolumeRef{Tenant: scratch.Tenant, Name: volume}
	tag, err := t.ResolveSnapshot(op, ref, name)
	switch {
	case err != nil:
		return 0, err
	case tag.Evicted.URL == "":
		return 0, errs.New(errs.AlreadyExists, op, "it is on flash")
	case !bytes.Equal(f.DigestV2, tag.Evicted.Digest) || f.SizeBytes != tag.SizeBytes:
		return 0, errs.New(errs.Corrupt, op, "the restored data has the digest %x, but the tag has %x", f.DigestV2, tag.Evicted.Digest)
	}
	head, _ := t.Resolve(op, ref) // it has the tag
	t.MakeBranch(scratch, head)
	f.Family = head.Family
	placeholder := tag.Volume
	tag.shareDataOf(f)
	tag.Evicted, tag.EvictionEpoch = Eviction{}, tag.EvictionEpoch+1
	t.PutSnapshot(tag)
	return placeholder, nil
}
