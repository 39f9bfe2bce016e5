package client

import (
	"context"
	"encoding/hex"
	"errors"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// OpenDigest opens one of a tenant's tags for reading, by its content digest of either
// version (64 hexadecimal digits). An empty tenant means "default". Tags with one digest
// hold the same data, but their sizes may differ by trailing zeros; see Volume.Size.
//
// A version 1 digest covers only checksums. If several tags have it, their data may have
// to be compared first, and if it differs the digest is ambiguous and opens none of them.
// Errors: ErrInvalidArgument, ErrNotFound, ErrConflict (ambiguous).
func (c *Cell) OpenDigest(ctx context.Context, tenant, digest string) (*Volume, error) {
	op := "open tag " + digest
	if !layout.IsDigest(digest) {
		return nil, errs.New(errs.InvalidArgument, op, "not a digest").WithHint("a digest has %d hexadecimal digits, in lower case", layout.DigestDigits)
	}
	return c.openDigest(ctx, op, layout.VolumeName{Tenant: tenant, Snapshot: digest})
}

func (c *Cell) openDigest(ctx context.Context, op string, n layout.VolumeName) (*Volume, error) {
	f, err := c.tagByDigest(ctx, op, n)
	if err != nil {
		return nil, err
	}
	return c.openPinned(ctx, &pb.OpenSnapshotRequest{Id: f.Id})
}

// tagByDigest finds a tag by the digest that stands in place of its name.
func (c *Cell) tagByDigest(ctx context.Context, op string, n layout.VolumeName) (*pb.Snapshot, error) {
	b, err := hex.DecodeString(n.Snapshot)
	if err != nil {
		return nil, errs.New(errs.InvalidArgument, op, "%s is not a digest", n.Snapshot)
	}
	r, err := call(ctx, c, op, func(ctx context.Context, m pb.MetaClient) (*pb.GetSnapshotReply, error) {
		return m.GetSnapshot(ctx, &pb.GetSnapshotRequest{Tenant: n.Tenant, Volume: n.Volume, Digest: b})
	})
	if err == nil && len(r.Unproven) > 0 {
		err = c.proveEqual(ctx, r.Snapshot, r.Unproven)
	}
	return r.GetSnapshot(), err
}

// errDiffers ends a comparison at the first difference.
var errDiffers = errors.New("the data differs")

// proveEqual checks that the other tags with a tag's version 1 digest hold its data.
func (c *Cell) proveEqual(ctx context.Context, tag *pb.Snapshot, others []*pb.Snapshot) error {
	a, err := c.openPinned(ctx, &pb.OpenSnapshotRequest{Id: tag.Id})
	if err != nil {
		return err
	}
	defer a.Close()
	for _, other := range others {
		b, err := c.openPinned(ctx, &pb.OpenSnapshotRequest{Id: other.Id})
		if errs.KindOf(err) == errs.NotFound {
			continue // removed since the lookup
		}
		if err == nil {
			err = diff(ctx, a, b, DiffOptions{}, func(_, _ int64) error { return errDiffers })
			_ = b.Close() // a read-only handle has nothing to lose
		}
		if errors.Is(err, errDiffers) {
			return pb.AmbiguousDigest(tag, other)
		}
		if err != nil {
			return errs.Wrap(err, "compare with %s@%s, which has the same version 1 digest", other.VolumeName, other.Name)
		}
	}
	return nil
}
