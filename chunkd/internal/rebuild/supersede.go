package rebuild

import (
	"context"
	"slices"

	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/proto/frame"
)

// A device holds one generation of a shard. One that was marked lost and came back
// holds an older one than the placement's, and keeps it until the segment is whole
// without it. When it is the only device left for a shard that was lost meanwhile,
// the older generation has to make way first. So has a damaged shard that can't be
// repaired in its place, when no other device is left for it.

// supersede deletes an older generation of the shard and creates the new one in its
// place. It is deleted only after the whole new shard was made from the sources once,
// and checked against its checksums: what is deleted is needed no more. No placement
// names it, now or later, but one that counts it as lost: generations only rise. refused is why the new shard could
// not be created, and the answer when there is no older generation.
func (t *operation) supersede(ctx context.Context, refused error) error {
	old, ok := t.older()
	if !ok {
		return refused
	}
	if err := t.dryRun(ctx); err != nil {
		return err
	}
	if err := t.Device.Store.Delete(old); err != nil {
		return err
	}
	return t.create()
}

// reopen gives up a data file that has lost its name, once that is shown to be needed no
// more. Until then it may be what readers live on.
func (t *operation) reopen(ctx context.Context) error {
	if err := t.Device.Store.CheckFile(t.ref()); errs.KindOf(err) != errs.Corrupt {
		return nil
	}
	if err := t.dryRun(ctx); err != nil {
		return err
	}
	return t.Device.Store.Reopen(t.ref())
}

// dryRun makes the whole shard from the sources alone, and writes nothing. It fails if
// the sources cannot supply a block: the copy that is to be replaced may be the only one
// with that block, even if its disk cannot read it at the moment.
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
