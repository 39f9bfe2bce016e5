package rebuild

import (
	"context"

	"strake/internal/bufpool"
	"strake/internal/cpuyield"
	"strake/internal/erasure"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/pb"
)

// Work holds the dependencies of a rebuild. The simulator supplies its own.
type Work struct {
	Device   *Device
	Coders   *erasure.Set
	Slabs    *bufpool.Bytes    // buffer pool; may be nil
	Yield    *cpuyield.Yielder // may be nil
	Remote   Remote
	Pace     func(ctx context.Context, bytes int64) error // rate limiter; urgent rebuilds skip it
	Together func(list []func())                          // runs all, possibly concurrently, and waits
}

// Remote reads shards of other chunk servers.
type Remote interface {
	// Read fills buf with ranges of a shard. A block that does not match its hash must also fail its CRC.
	Read(ctx context.Context, addr string, ref frame.ShardRef, ranges []frame.ReadRange, buf []byte) error
	// List returns the encoded headers of a shard's stripes, starting at from. next is where the next page begins,
	// or 0 if this page is the last.
	List(ctx context.Context, addr string, ref frame.ShardRef, from layout.Seq) (page []byte, next layout.Seq, err error)
}

// Rebuild rebuilds one shard and returns the outcome.
func (w Work) Rebuild(ctx context.Context, r *pb.RebuildShard) *pb.RebuiltShard {
	out := &pb.RebuiltShard{Result: &pb.ShardResult{Shard: r.GetTarget().GetShard()}}
	if err := w.rebuild(ctx, r, out); err != nil {
		out.Result.Kind, out.Result.Message = uint32(errs.KindOf(err)), err.Error()
	}
	return out
}

func (w Work) rebuild(ctx context.Context, r *pb.RebuildShard, out *pb.RebuiltShard) error {
	b, err := jobOf(r)
	if err != nil {
		return err
	}
	t := newOperation(b, w)
	defer t.memory.release()
	if err = t.run(ctx); err != nil {
		t.discard()
	} else {
		out.MissingBlocks = t.missingBlocks()
		if out.MissingBlocks > 0 {
			err = errs.Wrap(t.firstHole, "rebuilt except for %s", layout.CountText(out.MissingBlocks, "block", "blocks"))
			t.last = nil
			if log := w.Device.Logger; log != nil {
				log.Warn("shard rebuilt with missing blocks", "segment", b.spec.Key.Segment, "shard", b.spec.Key.Shard, "err", err)
			}
		}
	}
	if err != nil && t.last != nil && errs.KindOf(err) == errs.Unavailable {
		err = errs.New(errs.Unavailable, "", "%v (last: %v)", err, t.last)
	}
	out.ReadBytes, out.WrittenBytes, out.Stripes = t.readBytes, t.written, t.stripes
	for _, s := range b.sources {
		if s.corrupt {
			out.Bad = append(out.Bad, RefToPB(s.ref, s.device))
		}
	}
	return errs.Wrap(err, "rebuild shard %v", b.spec.Key)
}
