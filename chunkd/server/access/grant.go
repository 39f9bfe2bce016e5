package access

import (
	"time"

	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/stripe"
	"strake/proto/token"
)

// Store is a device's store, as the checks use it.
type Store interface {
	Volume(ref frame.ShardRef) layout.VolumeID
	Stat(ref frame.ShardRef) (store.Stat, error)
	Headers(ref frame.ShardRef, ranges []frame.ReadRange) ([][]byte, error)
}

// Grant is a verified token. It is immutable. A nil Grant allows everything.
type Grant struct {
	claims  token.Claims
	expires time.Time // on the local monotonic clock
}

// admit runs the checks that do not depend on the shard, and sets the request's tenant.
func (g *Grant) admit(r *frame.Request, class layout.Class, now time.Time) error {
	switch {
	case now.After(g.expires):
		return errs.New(errs.Unauthenticated, "", "the block token has expired").WithHint("get a new token")
	case !g.claims.AllowsClass(class):
		return errs.New(errs.PermissionDenied, "", "the block token does not allow class %v", class).WithHint("`strake tenant show` lists the allowed classes")
	case r.Kind == frame.Append || r.Kind == frame.Sync:
		if err := g.CheckWrite(r.Epoch); err != nil {
			return err
		}
	}
	if g.claims.Tenant != 0 {
		r.Tenant = g.claims.Tenant
	}
	return nil
}

// CheckWrite returns PermissionDenied unless a writer of this epoch may change shards.
func (g *Grant) CheckWrite(epoch layout.Epoch) error {
	if g == nil || g.claims.AllowsWrite(epoch) {
		return nil
	}
	return errs.New(errs.PermissionDenied, "", "the block token does not allow writes in epoch %d", epoch).WithHint("take the volume's lease")
}

// CheckShard returns PermissionDenied unless the shard belongs to the token's volume. For a
// shard that is not here it returns the store's error, since the shard could appear before
// the request is served.
func (g *Grant) CheckShard(s Store, ref frame.ShardRef) error {
	if g == nil {
		return nil
	}
	volume := s.Volume(ref)
	if volume == 0 {
		stat, err := s.Stat(ref)
		if err != nil {
			return err
		}
		volume = stat.Volume
	}
	if volume != g.claims.Volume {
		return errs.New(errs.PermissionDenied, "", "segment %d is not part of the block token's volume", ref.Segment)
	}
	return nil
}

// limited reports whether the token's limit applies to the stripes of a shard. It refuses a
// map segment that lies beyond the limit as a whole.
func (g *Grant) limited(s Store, ref frame.ShardRef) (bool, error) {
	if g == nil || g.claims.Limit.Snapshot == 0 {
		return false, nil
	}
	stat, err := s.Stat(ref)
	if err == nil && stat.Map && ref.Segment > g.claims.Limit.Segment {
		err = errLater(ref)
	}
	return !stat.Map, err
}

// readableEnd checks the stripe that holds the block before end, and returns the offset up
// to which the shard is readable. Offsets rise with seqs, so no later stripe is or will be
// stored below that offset.
func (g *Grant) readableEnd(s Store, ref frame.ShardRef, end layout.ShardOffset) (layout.ShardOffset, error) {
	if limited, err := g.limited(s, ref); err != nil || !limited {
		return layout.MaxShardLength, err
	}
	headers, err := s.Headers(ref, []frame.ReadRange{{Offset: end - layout.BlockSize, Length: layout.BlockSize}})
	if err != nil {
		return 0, err
	}
	if len(headers) == 0 { // a later stripe could land here before the read
		return 0, errs.New(errs.Corrupt, "", "shard %v has no stripe at offset %d", ref.ShardKey, end-layout.BlockSize)
	}
	h, _, err := stripe.Decode(headers[0])
	switch {
	case err != nil:
		return 0, err
	case g.claims.Limit.Hides(h.Seq):
		return 0, errLater(ref)
	}
	return h.End(), nil
}

// TrimList removes the stripe headers beyond the token's limit from the reply to a List.
func (g *Grant) TrimList(s Store, ref frame.ShardRef, headers []byte, reply *frame.ListReply) ([]byte, error) {
	if limited, err := g.limited(s, ref); err != nil || !limited {
		return headers, err
	}
	if g.claims.Limit.Hides(reply.Next) {
		reply.Next = 0
	}
	reply.Count = 0
	for at := 0; at < len(headers); reply.Count++ {
		h, n, err := stripe.Decode(headers[at:])
		if err != nil || g.claims.Limit.Hides(h.Seq) {
			return headers[:at], err
		}
		at += n
	}
	return headers, nil
}

func errLater(ref frame.ShardRef) error {
	return errs.New(errs.PermissionDenied, "", "this part of segment %d was written after the block token's snapshot", ref.Segment)
}
