package janitor

import (
	"context"

	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/stripe"
)

// offer proves a stray that the leader wants, and tells it so. One that is not finalized is
// a rebuild's, under way or given up, and is passed over.
func (j *Janitor) offer(ctx context.Context, d *Device, stray *pb.StrayShard) error {
	ref := refIn(stray.GetShard())
	if st, err := d.Store.Stat(ref); err != nil || st.State != store.StateFinalized || stray.Seal == nil {
		return err
	}
	if err := d.prove(ctx, ref, stray.Seal); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	return j.cfg.Meta.Do(ctx, func(ctx context.Context, m pb.MetaClient) error {
		_, err := m.OfferShard(ctx, &pb.OfferShardRequest{Server: uint64(j.cfg.Server), Stray: stray})
		return err
	})
}

// prove holds a shard's list against a seal, and every byte against the list. It changes
// nothing, whatever it finds.
func (d *Device) prove(ctx context.Context, ref frame.ShardRef, seal *pb.ShardSeal) error {
	own, err := sumUp(d.Store, ref)
	if err != nil {
		return err
	}
	want := stripe.ShardSeal{Count: seal.Count, Length: layout.ShardOffset(seal.Length)}
	copy(want.Digest[:], seal.Digest)
	if own != want {
		return errs.New(errs.Corrupt, "", "its list of %d stripes does not match the seal's list of %d", own.Count, want.Count)
	}
	_, _, err = Verify(d.Store, ref, func(at layout.ShardOffset, buf []byte) error { return d.read(ctx, ref, at, buf) })
	return err
}

// sumUp gives what a seal would say of a shard's list.
func sumUp(st Store, ref frame.ShardRef) (sum stripe.ShardSeal, err error) {
	for next := layout.Seq(1); next != 0; {
		var page []byte
		if page, _, next, err = st.List(ref, next, verifyPage); err != nil {
			return sum, err
		}
		for len(page) > 0 {
			h, size, err := stripe.Decode(page)
			if err != nil {
				return sum, err
			}
			sum.Add(h)
			page = page[size:]
		}
	}
	return sum, nil
}
