package client

import (
	"context"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// followTries bounds the attempts to read the log of a volume that somebody
// writes meanwhile.
const followTries = 5

// Refresh brings a read-only handle up to what is durable now, and the size of
// any handle. A writer's handle is always up to date, a snapshot never changes.
func (v *Volume) Refresh(ctx context.Context) error {
	op := "refresh " + v.name
	if v.closed.Load() {
		return errs.New(errs.Closed, op, "the volume is closed")
	}
	if v.frozen != nil {
		return nil
	}
	n, err := parseName(op, v.name)
	if err != nil {
		return err
	}
	r, err := v.look(ctx, n)
	if err != nil {
		return errs.Wrap(err, "%s", op)
	}
	v.size.Store(int64(r.Volume.SizeBytes))
	if v.w != nil {
		return nil
	}
	return errs.Wrap(v.follow(ctx, n, r), "%s", op)
}

// look asks for a fresh view of the volume. Another may have its name by now.
func (v *Volume) look(ctx context.Context, n layout.VolumeName) (*pb.OpenVolumeReply, error) {
	r, err := v.cell.view(ctx, n)
	if err == nil && layout.VolumeID(r.Volume.Id) != v.id {
		err = errs.New(errs.NotFound, "", "the volume was removed or rolled back, and the name refers to other data").WithHint("open it again")
	}
	return r, err
}

// follow builds the extent map of a volume that somebody may be writing. What
// was flushed before the view was taken lies in segments that it names; what
// came later may lie in others, so the log may have a gap there, and ends at it.
// A segment may also go away under the reader, and a stripe that was not flushed yet
// may be cut off while others are read. Each time a fresh view helps; a
// gap below what was seen flushed that stays is a loss, and told.
func (v *Volume) follow(ctx context.Context, n layout.VolumeName, r *pb.OpenVolumeReply) error {
	var first layout.Seq // what the first look saw flushed
	for try := 1; ; try++ {
		l, err := v.build(ctx, r)
		if try == 1 {
			first = l.flushed
		}
		if err == nil && l.tree.Applied() < min(first, l.flushed) {
			err = errs.New(errs.Corrupt, "replay the log", "seq %d is missing, and seq %d was flushed", l.tree.Applied()+1, l.flushed)
		}
		if err != nil && (try == followTries || ctx.Err() != nil) {
			return err
		}
		if err != nil || len(l.loose) > 0 {
			var gone error
			if r, gone = v.look(ctx, n); gone != nil {
				return gone
			}
		}
		if err == nil && stand(l.loose, r.Segments) {
			v.install(l.tree)
			return nil
		}
		if try == followTries {
			return errs.New(errs.Busy, "replay the log", "the log after seq %d changed during every attempt to read it", l.flushed)
		}
	}
}

// stand tells whether the stripes are still in the log that a reader's map shows and
// that nothing calls flushed; loose names the last of them in each segment. A recovery
// keeps what all participants have, as long as the segment is unsealed. What the seal
// leaves out, of a writer that moved on or of a recovery, may be nowhere.
func stand(loose map[layout.SegmentID]layout.Seq, segments []*pb.Segment) bool {
	found := 0
	for _, s := range segments {
		last, ok := loose[layout.SegmentID(s.Id)]
		if ok && (s.Seal == nil || layout.Seq(s.Seal.LastSeq) >= last) {
			found++
		}
	}
	return found == len(loose)
}
