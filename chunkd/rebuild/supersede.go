package rebuild

import (
	"context"
	"slices"

	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/proto/frame"
)

// A device holds only one generation of a shard. A device that was marked lost and came back holds an
// older generation than the placement's, and keeps it until the segment is complete without it. If that
// device is the only target left for a rebuild of the shard, the older generation must be deleted first.
// The same applies to a damaged shard that cannot be repaired in place and has no other device to go to.

// supersede deletes an older generation of the shard and creates the new one. The deletion is safe:
//  1. A dry run has reconstructed and verified the whole shard from the sources.
//  2. Generations only increase, so no placement names the old one, now or later, except as lost.
//  3. The disk responds. A failing disk could not store the new shard, and may come back with the old one.
//
// refused is the error from create. supersede returns it if there is no older generation.
func (t *operation) supersede(ctx context.Context, refused error) error {
	old, ok := t.older()
	if !ok {
		return refused
	}
	if err := t.dryRun(ctx); err != nil {
		return err
	}
	if err := t.Device.Store.CheckFile(old); errs.KindOf(err) == errs.Unavailable {
		return err
	}
	if err := t.Device.Store.Delete(old); err != nil {
		return err
	}
	return t.create()
}

// reopen drops an open data file that was removed or replaced. Readers may depend on that file, so
// a dry run must first show that the sources can supply every block.
func (t *operation) reopen(ctx context.Context) error {
	if err := t.Device.Store.CheckFile(t.ref()); errs.KindOf(err) != errs.Corrupt {
		return nil
	}
	if err := t.dryRun(ctx); err != nil {
		return err
	}
	return t.Device.Store.Reopen(t.ref())
}

// dryRun reconstructs the whole shard from the sources alone, and writes nothing. It fails if the
// sources cannot supply a block: the copy that is to be replaced may be the only one with that
// block, even if its disk cannot read it at the moment.
func (t *operation) dryRun(ctx context.Context) error {
	list, err := t.list(ctx)
	if err != nil {
		return err
	}
	for batch := range parts(list, batchBytes) {
		units, err := t.make(ctx, batch, false)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(units, func(u store.Unit) bool { return len(u.Holes) > 0 }) {
			return t.firstHole
		}
	}
	return nil
}

// older finds an older generation of the shard on the target's device.
func (t *operation) older() (ref frame.ShardRef, ok bool) {
	t.Device.Store.Each(func(st store.Stat) bool {
		ok = st.Ref.ShardKey == t.spec.Key && st.Ref.Generation < t.spec.Generation
		ref = st.Ref
		return !ok
	})
	return ref, ok && !t.inPlace
}
