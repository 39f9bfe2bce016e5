package takeover

import (
	"context"
	"slices"

	"strake/client/internal/takeover/recovery"
	"strake/files"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/filespb"
)

// allowForRestore adapts the answers for a volume of a file system that had a writer when a restored metadata backup was
// taken. A file system always has writers, so without these rules every restore would block the recovery of its volumes:
//
//   - An unsealed segment that has been deleted since counts as empty. Most such segments were unused spares.
//   - The log may end where it continued in a segment that the backup does not know.
//
// An index's log must still reach the seq that the backup recorded, and without that record an operator decides. A data volume
// has no such record, and a file that needs a missing stripe fails to read. Only one of the two rules is
// applied to a data volume, because both together could cut off stripes that are older than the backup and
// intact.
func (r *recoverer) allowForRestore(ctx context.Context) error {
	var restored bool
	var deleted []*recovery.Segment
	for i := range r.in.Segments {
		s := &r.in.Segments[i]
		if r.lease.Epoch-s.Epoch < files.RestoreEpochs {
			continue
		}
		restored = true
		if r.absent[s.ID] > int(s.Geometry.M) && !slices.ContainsFunc(s.Shards, exists) {
			deleted = append(deleted, s)
		}
	}
	_, isData := files.DataVolumeNumber(r.volume.Name)
	switch {
	case restored && isData:
		r.in.Restored = len(deleted) == 0
	case restored && r.volume.FileSystemBytes > 0:
		seq, err := r.backedUpSeq(ctx)
		if seq == nil {
			return err
		}
		r.in.Restored, r.in.Flushed = true, layout.Seq(*seq)
	default:
		return nil
	}
	for _, s := range deleted {
		for i := range s.Shards {
			if shard := &s.Shards[i]; shard.State == recovery.CannotTell {
				shard.State, shard.Reason = recovery.Listed, ""
			}
		}
	}
	return nil
}

// exists reports whether a server has shown that it has a shard.
func exists(s recovery.Shard) bool { return s.State == recovery.Listed || len(s.Stripes) > 0 }

// backedUpSeq returns a seq that an index volume's log had reached when the restored backup was taken, or nil if none is known.
func (r *recoverer) backedUpSeq(ctx context.Context) (*uint64, error) {
	info, err := filespb.NewFileSystemsClient(r.Session.Leader).GetFileSystem(ctx, &filespb.GetFileSystemRequest{Id: r.volume.Id})
	if errs.KindOf(err) == errs.NotFound { // the file system was removed
		return nil, nil
	}
	if err != nil {
		return nil, errs.Wrap(err, "look up the file system")
	}
	return info.BackedUpSeq, nil
}
