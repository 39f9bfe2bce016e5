package client

import (
	"context"
	"iter"

	"strake/client/internal/digest"
	"strake/client/internal/extent"
	"strake/client/internal/volume"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// OpenDigest opens one of a tenant's tags for reading, by its content digest of either
// version (64 hexadecimal digits). An empty tenant means the caller's own. Tags with the same digest hold
// the same data, but their sizes may differ by trailing zeros; see Volume.Size.
//
// A version 1 digest covers only checksums. If several tags have it, their data may have
// to be compared first, and if it differs the digest is ambiguous and opens none of them.
// Errors: ErrInvalidArgument, ErrNotFound, ErrConflict (ambiguous).
func (c *Cell) OpenDigest(ctx context.Context, tenant, digest string) (*Volume, error) {
	op := "open tag " + digest
	if !layout.IsDigest(digest) {
		return nil, errs.New(errs.InvalidArgument, op, "not a digest").WithHint("a digest has %d hexadecimal digits, in lower case", layout.DigestDigits)
	}
	flow, err := c.flow(ctx, op, "")
	if err != nil {
		return nil, err
	}
	h, err := c.openDigest(ctx, op, layout.VolumeName{Tenant: tenant, Snapshot: digest}, flow)
	if err != nil {
		return nil, err
	}
	return &Volume{c, h}, nil
}

func (c *Cell) openDigest(ctx context.Context, op string, n layout.VolumeName, flow volume.Flow) (*volume.Handle, error) {
	tag, err := c.tags().ByDigest(ctx, op, n)
	if err != nil {
		return nil, err
	}
	return c.volumes.OpenSnapshot(ctx, &pb.OpenSnapshotRequest{Id: tag.Id}, flow)
}

// TagReport is the result of verifying a tag.
type TagReport struct {
	Name    string `json:"name"`
	Digest  string `json:"digest"`           // the content digest, computed from the data that was read
	Ready   bool   `json:"ready"`            // the tag has a recorded digest to compare with
	SHA256  string `json:"sha256,omitempty"` // hash of all bytes, holes included; see VerifyOptions
	Bytes   int64  `json:"bytes"`            // the tag's size
	Content int64  `json:"content"`          // bytes in blocks that are not zero
	// DigestVersion is the version of Digest: that of the recorded digest, or 2 if there is none.
	DigestVersion int `json:"digest_version"`
}

// VerifyOptions configures VerifyTagWith.
type VerifyOptions struct {
	// Progress, if not nil, is called with the number of additional bytes covered, holes
	// included. The calls add up to the tag's size.
	Progress func(n int64)
	// MaxHoleBytes leaves TagReport.SHA256 empty for a tag with more bytes than this in
	// holes, because hashing their zeros takes time. Zero means no limit; a negative value
	// always leaves it empty. The digest is verified in any case.
	MaxHoleBytes int64
}

// DigestTag reads a tag's data in the background class, computes its content digest and
// records it. Chunk servers do this for every new tag; applications need not call it.
func (c *Cell) DigestTag(ctx context.Context, id uint64) error { return c.tags().Record(ctx, id) }

// VerifyTag calls VerifyTagWith, with read as the Progress function and no other option.
func (c *Cell) VerifyTag(ctx context.Context, name string, read func(n int64)) (TagReport, error) {
	return c.VerifyTagWith(ctx, name, VerifyOptions{Progress: read})
}

// VerifyTagWith reads all data of a tag or a snapshot and compares it with the recorded
// digest, if there is one. Errors: ErrCorrupt if they differ, and those of OpenSnapshot.
func (c *Cell) VerifyTagWith(ctx context.Context, name string, o VerifyOptions) (TagReport, error) {
	op := "verify " + name
	tag, err := c.tags().LookUp(ctx, name)
	if err != nil {
		return TagReport{}, errs.Wrap(err, "%s", op)
	}
	r, err := c.tags().Verify(ctx, op, tag, o.Progress, o.MaxHoleBytes)
	return TagReport(r), err
}

// DiffOptions configures DiffWith.
type DiffOptions struct {
	// Progress, if not nil, is called with the number of additional bytes whose data is
	// being read and compared. Calls come from the goroutine that called DiffWith.
	Progress func(n int64)
}

// Diff calls changed for each range in which two snapshots or volumes differ. Ranges are
// whole 4 KiB blocks, in ascending order, with neighbours merged. The shorter side counts as
// zeros past its end. An error from changed ends the comparison.
//
// Blocks stored at the same location are equal, and blocks with different checksums
// differ. Only the remaining blocks are read and compared byte by byte.
func (c *Cell) Diff(ctx context.Context, from, to string, changed func(off, n int64) error) error {
	return c.DiffWith(ctx, from, to, DiffOptions{}, changed)
}

// DiffWith is Diff with options.
func (c *Cell) DiffWith(ctx context.Context, from, to string, o DiffOptions, changed func(off, n int64) error) error {
	op := "compare " + from + " with " + to
	a, err := c.Open(ctx, from, OpenOptions{})
	if err != nil {
		return errs.Wrap(err, "%s", op)
	}
	defer a.Close()
	b, err := c.Open(ctx, to, OpenOptions{})
	if err != nil {
		return errs.Wrap(err, "%s", op)
	}
	defer b.Close()
	var stopped error // the caller's own error, returned unwrapped
	err = digest.Diff(ctx, c.volumes.Log, mapped{a}, mapped{b}, o.Progress, func(off, n int64) error {
		stopped = changed(off, n)
		return stopped
	})
	if stopped != nil {
		return stopped
	}
	return errs.Wrap(err, "%s", op)
}

func (c *Cell) tags() digest.Tags {
	return digest.Tags{Session: c.session, Headers: c.volumes.Log, Open: func(ctx context.Context, id uint64, class layout.Class) (digest.Volume, error) {
		h, err := c.volumes.OpenSnapshot(ctx, &pb.OpenSnapshotRequest{Id: id}, volume.Flow{Class: class, Job: c.cfg.Job, Unlimited: class == layout.ClassBackground})
		return mapped{&Volume{c, h}}, err
	}}
}

// mapped is a Volume with the map lookups that package digest needs.
type mapped struct{ *Volume }

func (v mapped) Allocated(ctx context.Context, r layout.Range) iter.Seq2[layout.Range, error] {
	return v.h.Map.Allocated(ctx, r)
}

func (v mapped) Lookup(ctx context.Context, r layout.Range) ([]extent.Extent, error) {
	return v.h.Map.Lookup(ctx, r)
}
