package takeover

import (
	"context"
	"slices"

	"strake/client/internal/takeover/recovery"
	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/layout"
)

// dropDeleted counts the unsealed segments of a file system that were deleted between a metadata backup and its restore as
// empty. Most were: a writer keeps spare segments, and they are deleted when it ends. A file system always has writers, so
// without this rule every restore would block the recovery of its volumes.
//
// If such a segment of a data volume had stripes, the files that need them fail to read. An index has no such check, so
// its log must reach the seq that the backup recorded, and without that record an operator decides.
func (r *recoverer) dropDeleted(ctx context.Context) {
	var deleted []*recovery.Segment
	for i := range r.in.Segments {
		s := &r.in.Segments[i]
		beforeRestore := r.lease.Epoch-s.Epoch >= files.RestoreEpochs
		if beforeRestore && r.absent[s.ID] > int(s.Geometry.M) && !slices.ContainsFunc(s.Shards, exists) {
			deleted = append(deleted, s)
		}
	}
	if len(deleted) == 0 {
		return
	}
	if r.volume.FileSystemBytes > 0 {
		seq, known := r.backedUpSeq(ctx)
		if !known {
			return
		}
		r.in.Flushed = seq
	} else if _, isData := files.DataVolumeNumber(r.volume.Name); !isData {
		return
	}
	for _, s := range deleted {
		for i := range s.Shards {
			if shard := &s.Shards[i]; shard.State == recovery.CannotTell {
				shard.State, shard.Reason = recovery.Listed, ""
			}
		}
	}
}

// exists reports whether a server has shown that it has a shard.
func exists(s recovery.Shard) bool { return s.State == recovery.Listed || len(s.Stripes) > 0 }

// backedUpSeq returns a seq that an index volume's log had reached when the restored backup was taken.
func (r *recoverer) backedUpSeq(ctx context.Context) (seq layout.Seq, known bool) {
	if r.Session.Leader == nil {
		return 0, false
	}
	info, err := filespb.NewFileSystemsClient(r.Session.Leader).GetFileSystem(ctx, &filespb.GetFileSystemRequest{Id: r.volume.Id})
	return layout.Seq(info.GetBackedUpSeq()), err == nil && info.BackedUpSeq != nil
}
