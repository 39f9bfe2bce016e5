package digest

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"iter"

	"strake/client/internal/extent"
	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// Volume is a volume or snapshot that is open for reading.
type Volume interface {
	Name() string
	Size() int64
	ReadAtContext(ctx context.Context, p []byte, off int64) (int, error)
	// Allocated lists the blocks of r that hold data, in ascending order.
	Allocated(ctx context.Context, r layout.Range) iter.Seq2[layout.Range, error]
	// Lookup returns where the blocks of r are stored.
	Lookup(ctx context.Context, r layout.Range) ([]extent.Extent, error)
	Close() error
}

// Tags works on the tags of one cell.
type Tags struct {
	Session *session.Session
	Headers Headers
	// Leaves, if not nil, lets Record skip the leaves that were hashed before. Verify never uses it.
	Leaves pb.LeafHashesClient
	// Peers, if not nil, gets the progress of Record, and the leaves.
	Peers pb.PeersClient
	// Open opens a snapshot or tag. Class 0 is the volume's default.
	Open func(ctx context.Context, id uint64, class layout.Class) (Volume, error)
}

// Record reads a tag's data in the background class, and records its digests.
func (t Tags) Record(ctx context.Context, id uint64) error {
	v, err := t.Open(ctx, id, layout.ClassBackground)
	if err != nil {
		return errs.Wrap(err, "open tag %d", id)
	}
	defer v.Close()
	d, err := hashLeaves(ctx, v, &leafCache{t.Leaves, id}, &reporter{leader: t.Peers, rt: t.Session.RT, tag: id})
	if err != nil {
		return errs.Wrap(err, "compute the digest of %s", v.Name())
	}
	v1, blocks := d.v1.Sum()
	v2, blocksV2 := d.v2.Sum()
	request := &pb.MarkTagReadyRequest{Snapshot: id, Digest: v1[:], Blocks: blocks, DigestV2: v2[:], BlocksV2: blocksV2}
	_, err = session.Call(ctx, t.Session, "record the digest of "+v.Name(), pb.MetaClient.MarkTagReady, request)
	return err
}

// Report is client.TagReport, which documents the fields.
type Report struct {
	Name, Digest   string
	Ready          bool
	SHA256         string
	Bytes, Content int64
	DigestVersion  int
}

// Verify reads all data of a tag or snapshot, and compares it with the recorded digest if there
// is one. See client.VerifyOptions for progress and maxHoleBytes.
func (t Tags) Verify(ctx context.Context, op string, tag *pb.Snapshot, progress func(n int64), maxHoleBytes int64) (Report, error) {
	v, err := t.Open(ctx, tag.Id, 0)
	if err != nil {
		return Report{}, errs.Wrap(err, "%s", op)
	}
	defer v.Close()
	d, sum, err := hashData(ctx, v, progress, maxHoleBytes)
	if err != nil {
		return Report{}, errs.Wrap(err, "%s", op)
	}
	v1, _ := d.v1.Sum()
	v2, blocks := d.v2.Sum()
	r := Report{Name: v.Name(), Ready: len(tag.Digest) > 0, SHA256: hex.EncodeToString(sum),
		Bytes: v.Size(), Content: layout.BlockCount(blocks).Bytes(), DigestVersion: 2}
	got, want := v2[:], tag.DigestV2
	if r.Ready && len(want) == 0 {
		got, want, r.DigestVersion = v1[:], tag.Digest, 1
	}
	r.Digest = hex.EncodeToString(got)
	if r.Ready && !bytes.Equal(got, want) {
		return r, errs.New(errs.Corrupt, op, "the data has the digest %x, but the tag records %x", got, want).
			WithHint("the tag does not hold the data that was tagged: leave the cell unchanged and report this as a bug")
	}
	return r, nil
}

// ByDigest finds a tag by the digest in n.Snapshot.
func (t Tags) ByDigest(ctx context.Context, op string, n layout.VolumeName) (*pb.Snapshot, error) {
	b, err := hex.DecodeString(n.Snapshot)
	if err != nil {
		return nil, errs.New(errs.InvalidArgument, op, "%s is not a digest", n.Snapshot)
	}
	r, err := session.Call(ctx, t.Session, op, pb.MetaClient.GetSnapshot, &pb.GetSnapshotRequest{Tenant: n.Tenant, Volume: n.Volume, Digest: b})
	if err == nil && len(r.Unproven) > 0 {
		err = t.proveEqual(ctx, r.Snapshot, r.Unproven)
	}
	return r.GetSnapshot(), err
}

// errDiffers ends a comparison at the first difference.
var errDiffers = errors.New("the data differs")

// proveEqual checks that others, which have the same version 1 digest as tag, also hold the same data.
func (t Tags) proveEqual(ctx context.Context, tag *pb.Snapshot, others []*pb.Snapshot) error {
	a, err := t.Open(ctx, tag.Id, 0)
	if err != nil {
		return err
	}
	defer a.Close()
	for _, other := range others {
		b, err := t.Open(ctx, other.Id, 0)
		if errs.KindOf(err) == errs.NotFound {
			continue // removed since the lookup
		}
		if err == nil {
			err = Diff(ctx, t.Headers, a, b, nil, func(_, _ int64) error { return errDiffers })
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

// Resolve parses volume@name. For volume@digest it returns the name of the tag.
func (t Tags) Resolve(ctx context.Context, op, name string) (layout.VolumeName, error) {
	n, err := t.Session.ParseSnapshot(op, name)
	if err != nil || !layout.IsDigest(n.Snapshot) {
		return n, err
	}
	tag, err := t.ByDigest(ctx, op, n)
	if err == nil {
		n.Snapshot = tag.Name
	}
	return n, err
}

// LookUp describes the snapshot or tag that Resolve names.
func (t Tags) LookUp(ctx context.Context, name string) (*pb.Snapshot, error) {
	op := "look up snapshot " + name
	n, err := t.Resolve(ctx, op, name)
	if err != nil {
		return nil, err
	}
	r, err := session.Call(ctx, t.Session, op, pb.MetaClient.GetSnapshot, &pb.GetSnapshotRequest{Tenant: n.Tenant, Volume: n.Volume, Name: n.Snapshot})
	return r.GetSnapshot(), err
}
