package state

import (
	"bytes"
	"slices"
	"strings"

	"strake/internal/errs"
	"strake/internal/layout"
)

func (c MarkTagReady) check() error {
	switch {
	case len(c.Digest) != DigestBytes:
		return errs.New(errs.InvalidArgument, "mark tag ready", "the digest has %d bytes, expected %d", len(c.Digest), DigestBytes)
	case len(c.DigestV2) != 0 && len(c.DigestV2) != DigestBytes:
		return errs.New(errs.InvalidArgument, "mark tag ready", "the version 2 digest has %d bytes, expected %d", len(c.DigestV2), DigestBytes)
	}
	return nil
}

// apply records a tag's digests. Two computations of one tag agree, or one of
// them is wrong.
func (c MarkTagReady) apply(t *tables, r *Result) error {
	f := t.snapshotOf(c.Snapshot)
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
	t.putFrozen(f)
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

// TagsByDigest returns the tags that have a digest of either version, oldest first: those
// of a tenant or, if volume is not empty, of that volume. Tags that share a version 1
// digest may hold different data.
func (v *View) TagsByDigest(tenant, volume string, digest []byte) (found []Frozen) {
	tenant = or(tenant, layout.DefaultTenant)
	family := layout.VolumeID(0)
	if volume != "" {
		of, _ := v.VolumeByName(tenant, volume)
		if family = of.FamilyID(); family == 0 {
			return nil
		}
	}
	if len(digest) != DigestBytes {
		return nil
	}
	v.t.byDigest.Ascend(digestKey(digest, 0), func(key string, id layout.SnapshotID) bool {
		if !strings.HasPrefix(key, string(digest)) {
			return false
		}
		f, _ := v.t.frozen.Get(id)
		if of, _ := v.t.volumes.Get(f.Volume); of.Tenant == tenant && (family == 0 || f.Family == family) {
			found = append(found, *f)
		}
		return true
	})
	return found
}
