package peering

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"strake/client"
	"strake/client/internal/content"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// LeafBytes is the span of a leaf. Leaf n starts at n*LeafBytes, and the last one ends with the tag.
const LeafBytes = content.LeafBlocks * layout.BlockSize

// ErrNoDigest says that a tag cannot get a digest with leaves, so that only the cell can supply it.
var ErrNoDigest = errors.New("no digest to verify peers' data with")

// Digest is a tag's version 2 digest, with the leaves that it was computed from.
type Digest struct {
	Root   [sha256.Size]byte
	Leaves []Leaf // in ascending order; a leaf that is not listed holds only zeros
}

// Leaf is a part of a tag that can be verified alone.
type Leaf struct {
	Number uint64
	Hash   [sha256.Size]byte
}

// Offset returns where the leaf starts in the tag, in bytes.
func (l Leaf) Offset() int64 { return int64(l.Number) * LeafBytes }

// Progress says how far the computation of a digest is. TotalBytes is 0 until it has begun.
type Progress struct{ DoneBytes, TotalBytes int64 }

// AwaitDigest returns the digest of an open tag, and has checked its leaves against its root. While the cell computes
// them, it waits, and calls progress, which may be nil. An error that matches ErrNoDigest says why there will be none.
func AwaitDigest(ctx context.Context, cell *client.Cell, tag *client.Volume, progress func(Progress)) (Digest, error) {
	id := cell.Internal().TagID(tag)
	if id == 0 {
		return Digest{}, fmt.Errorf("%w: %s is not a tag", ErrNoDigest, tag.Name())
	}
	leader := pb.NewPeersClient(cell.Internal().Session().Conn.LeaderWithin(2 * pb.MaxLeavesWait))
	for request := (&pb.GetTagLeavesRequest{Snapshot: uint64(id)}); ; request.Wait = true {
		reply, err := leader.GetTagLeaves(ctx, request)
		switch kind := errs.KindOf(err); {
		case kind == errs.Version:
			return Digest{}, fmt.Errorf("%w: the metadata leader runs an earlier release", ErrNoDigest)
		case kind == errs.NotFound: // an open tag stays readable after its removal
			return Digest{}, fmt.Errorf("%w: %s was removed or is no longer shared", ErrNoDigest, tag.Name())
		case err != nil:
			return Digest{}, errs.Wrap(err, "get the digest of %s", tag.Name())
		case reply.GetImpossible() != "":
			return Digest{}, fmt.Errorf("%w: %s", ErrNoDigest, reply.GetImpossible())
		case reply.GetLeaves() != nil:
			return checked(reply.GetLeaves(), reply.GetDigest())
		case progress != nil:
			progress(Progress{int64(reply.GetProgress().GetDoneBytes()), int64(reply.GetProgress().GetTotalBytes())})
		}
	}
}

// checked returns the digest if the leaves add up to the root.
func checked(leaves *pb.TagLeaves, root []byte) (Digest, error) {
	if !leaves.Valid() {
		return Digest{}, fmt.Errorf("%w: the list of leaves is malformed", ErrNoDigest)
	}
	var d Digest
	var tree content.DigestV2
	for i, number := range leaves.Numbers {
		leaf := Leaf{number, [sha256.Size]byte(leaves.Hashes[i*sha256.Size:])}
		d.Leaves = append(d.Leaves, leaf)
		tree.AddLeaf(leaf.Hash, 1)
	}
	d.Root, _ = tree.Sum()
	if !bytes.Equal(d.Root[:], root) {
		return Digest{}, fmt.Errorf("%w: the leaves have the digest %x, but the tag records %x", ErrNoDigest, d.Root, root)
	}
	return d, nil
}

// Hasher computes the hash of one leaf. The zero value is ready. It is not safe for concurrent use.
type Hasher struct{ tree content.DigestV2 }

// Add takes whole blocks of the leaf at their offset in the tag, in ascending order. What is left out counts as zeros.
func (h *Hasher) Add(p []byte, off int64) {
	for at := layout.BlockNumber(off / layout.BlockSize); len(p) > 0; at, p = at+1, p[layout.BlockSize:] {
		h.tree.Add(at, p[:layout.BlockSize])
	}
}

// Matches reports whether the blocks are those of a leaf. Nothing may be added afterwards.
func (h *Hasher) Matches(leaf Leaf) bool {
	var want content.DigestV2
	want.AddLeaf(leaf.Hash, 1)
	wantRoot, _ := want.Sum()
	root, _ := h.tree.Sum() // unlike the last leaf's hash, it also covers blocks outside the leaf
	return root == wantRoot
}
