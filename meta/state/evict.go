package state

import (
	"cmp"
	"encoding/hex"

	"strake/internal/errs"
	"strake/internal/layout"
)

// EvictTag frees the data of a tag that has a verified archive. The tag keeps its ID, name and digest.
type EvictTag struct {
	Tag     layout.SnapshotID `cbor:"1,keyasint,omitempty" since:"9"`
	Epoch   uint64            `cbor:"2,keyasint,omitempty" since:"9"` // must be the tag's EvictionEpoch
	Archive Eviction          `cbor:"3,keyasint,omitempty" since:"9"`
}

// CancelEviction advances a tag's eviction epoch, which fences an eviction in progress. It fails if the tag
// was already evicted in that epoch.
type CancelEviction struct {
	Tag   layout.SnapshotID `cbor:"1,keyasint,omitempty" since:"9"`
	Epoch uint64            `cbor:"2,keyasint,omitempty" since:"9"`
}

// AdoptSnapshot turns the only snapshot of a scratch volume into Volume@Name of the same tenant.
// If Volume does not exist, the scratch volume takes its name. Otherwise it becomes a hidden
// branch of Volume. With Stage, Name must be an evicted tag, which gets the snapshot's data.
type AdoptSnapshot struct {
	Snapshot layout.SnapshotID `cbor:"1,keyasint,omitempty" since:"9"`
	Volume   string            `cbor:"2,keyasint,omitempty" since:"9"`
	Name     string            `cbor:"3,keyasint,omitempty" since:"9"`
	Stage    bool              `cbor:"4,keyasint,omitempty" since:"9"`
	// Digest is recorded as Frozen.Restored. With it, the scratch volume may be a clone. It is hexadecimal, so that the command stays
	// comparable.
	Digest string `cbor:"5,keyasint,omitempty" since:"11"`
}

func (EvictTag) since() uint32       { return 9 }
func (CancelEviction) since() uint32 { return 9 }
func (AdoptSnapshot) since() uint32  { return 9 }

func (c EvictTag) check() error       { return c.Archive.Check() }
func (c CancelEviction) check() error { return nil }
func (c AdoptSnapshot) check() error {
	digest, err := hex.DecodeString(c.Digest)
	if c.Digest != "" && (err != nil || len(digest) != DigestBytes || c.Stage) {
		return errs.New(errs.InvalidArgument, "adopt snapshot", "a digest has %d bytes, and does not go with staging", DigestBytes)
	}
	return errs.As(cmp.Or(layout.CheckName("volume", c.Volume), layout.CheckName("snapshot", c.Name)), errs.InvalidArgument, "adopt snapshot")
}

func (c EvictTag) apply(t *machine, r *Result) error {
	f, head, err := t.Evictable(c.Tag, c.Epoch, c.Archive)
	r.Repeat = err == nil && f.Evicted.URL != ""
	if r.Repeat || err != nil {
		return err
	}
	t.MoveToEmptyBranch(*f, head, c.Archive)
	v := t.Volume(f.Volume) // the branch that the tag has left
	t.scheduleFreeing(v)
	t.PutVolume(v)
	t.releaseUnused(v, r)
	r.Volume = head.ID
	r.emit(SnapshotGone{Snapshot: f.ID, Volume: v.ID})
	return nil
}

func (c CancelEviction) apply(t *machine, r *Result) error {
	f := t.SnapshotOf(c.Tag)
	r.Repeat = f == nil || f.Removed || f.EvictionEpoch != c.Epoch
	if r.Repeat {
		return nil
	}
	if f.Evicted.URL != "" {
		return errs.New(errs.Busy, "", "it holds the only copy of the evicted tag @%s", f.Name).WithHint("first run `strake stage`, or remove the tag with `strake snapshot rm`")
	}
	f.EvictionEpoch++
	t.PutSnapshot(f)
	return nil
}

func (c AdoptSnapshot) apply(t *machine, r *Result) error {
	f, scratch, err := t.Adoptable(c.Snapshot, c.Digest != "")
	if err != nil {
		return err
	}
	head, err := t.Resolve("adopt snapshot", VolumeRef{Tenant: scratch.Tenant, Name: c.Volume})
	switch {
	case c.Stage:
		placeholder, err := t.Stage(f, scratch, c.Volume, c.Name)
		if err != nil {
			return err
		}
		t.removeSnapshot(f, r)
		t.releaseUnused(t.Volume(placeholder), r)
		return nil
	case err != nil || head.ID == scratch.ID:
		scratch.Name = c.Volume
		t.PutVolume(scratch)
	default:
		if err := cmp.Or(head.NotInFileSystem("adopt snapshot"), t.nameFree("adopt snapshot", head, c.Name)); err != nil {
			return err
		}
		t.MakeBranch(scratch, head)
	}
	f.Family, f.Name = scratch.FamilyID(), c.Name
	if c.Digest != "" {
		f.Restored, _ = hex.DecodeString(c.Digest) // check has decoded it
	}
	t.PutSnapshot(f)
	t.SpareOriginTag(scratch.ID)
	r.emit(SnapshotCreated{Snapshot: f.ID, Volume: scratch.ID, Seq: f.Seq})
	return nil
}
