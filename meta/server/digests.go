package server

import (
	"bytes"
	"context"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// MarkTagReady implements pb.MetaServer.
func (s *Server) MarkTagReady(ctx context.Context, r *pb.MarkTagReadyRequest) (*pb.MarkTagReadyReply, error) {
	cmd := state.MarkTagReady{Snapshot: layout.SnapshotID(r.GetSnapshot()), Digest: r.GetDigest(), Blocks: r.GetBlocks(),
		DigestV2: r.GetDigestV2(), BlocksV2: r.GetBlocksV2()}
	return &pb.MarkTagReadyReply{}, s.store.Do(ctx, cmd)
}

// tagByDigest finds the oldest tag with a digest. A version 1 digest covers checksums only,
// so other tags may have it and hold other data. If their version 2 digests differ, the lookup fails. If
// the metadata cannot tell whether two tags hold the same data, the client must compare them.
func tagByDigest(view *state.View, r *pb.GetSnapshotRequest) (*pb.GetSnapshotReply, error) {
	tags := view.TagsByDigest(r.GetTenant(), r.GetVolume(), r.GetDigest())
	if len(tags) == 0 {
		return nil, errs.New(errs.NotFound, "look up tag", "no tag has the digest %x", r.GetDigest()).WithHint("list the tags with `strake tag ls`")
	}
	reply := &pb.GetSnapshotReply{Snapshot: wire.SnapshotOut(view, &tags[0])}
	var proven *pb.Snapshot // the first with a version 2 digest
	seen := map[logPosition]bool{}
	for i := range tags {
		f, out := &tags[i], wire.SnapshotOut(view, &tags[i])
		at := logPosition{f.Volume, f.Epoch, f.Seq}
		known := i == 0 || seen[at]
		seen[at] = true
		switch {
		case f.DigestV2 == nil:
		case proven == nil:
			proven = out
		case bytes.Equal(f.DigestV2, proven.DigestV2):
			known = true
		default:
			return nil, pb.AmbiguousDigest(proven, out)
		}
		if !known {
			reply.Unproven = append(reply.Unproven, out)
		}
	}
	return reply, nil
}

// logPosition is a point in a volume's write order. Tags at one point hold the same data.
type logPosition struct {
	volume layout.VolumeID
	epoch  layout.Epoch
	seq    layout.Seq
}
