package scrub

import (
	"context"

	"strake/chunkd/rebuild"
	"strake/chunkd/store"
	"strake/proto/pb"
)

// offer verifies a stray shard that the leader has asked for, and then asks the leader to adopt it into the
// placement. A shard that is not finalized belongs to a running or aborted rebuild, and is skipped.
func (sc *Scrubber) offer(ctx context.Context, d *rebuild.Device, stray *pb.StrayShard) error {
	ref := refFromPB(stray.GetShard())
	if st, err := d.Store.Stat(ref); err != nil || st.State != store.StateFinalized || stray.Seal == nil {
		return err
	}
	if err := d.VerifySealed(ctx, ref, stray.Seal); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	return sc.cfg.Meta.Do(ctx, func(ctx context.Context, m pb.MetaClient) error {
		_, err := m.OfferShard(ctx, &pb.OfferShardRequest{Server: uint64(sc.cfg.Server), Stray: stray})
		return err
	})
}
