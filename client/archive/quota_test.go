package archive_test

import (
	"testing"

	"strake/client"
	"strake/client/archive"
	"strake/internal/errs"
)

func TestStagingAndRestoringNeedNoMoreQuotaThanBefore(t *testing.T) {
	inWorld(t, func(w *world) {
		const size = 8 << 20
		ctx := w.Context()
		tag := w.tag("lab/v@t", size, writes{0: random(1, 1<<20)})
		w.must(second(w.cell.SetTenant(ctx, "lab", client.TenantChange{QuotaBytes: new(uint64(size)), QuotaVolumes: new(uint64(1))})))
		w.must(w.evict("lab/v@t"))
		w.must(w.store.Stage(ctx, w.cell, "lab/v@t", nil))
		w.wantData("lab/v@t", tag.Digest)
		w.must(second(w.store.Restore(ctx, w.cell, "lab/v@t", archive.RestoreOptions{As: "lab/v@again"})))

		w.wantError(second(w.store.Restore(ctx, w.cell, "lab/v@t", archive.RestoreOptions{As: "lab/other"})), errs.NoSpace, "quota")
		w.wantError(second(w.cell.CreateVolume(ctx, "lab/other", client.VolumeOptions{Size: size})), errs.NoSpace, "quota")

		// An exempt scratch volume does not become a volume beyond the quota.
		scratch := w.tag("lab/restoring.v.0@complete", size, nil)
		w.wantError(w.cell.AdoptSnapshot(ctx, scratch.ID, "lab/other@t", false), errs.NoSpace, "quota")
	})
}

// Tags that shared their blocks come back as copies.
func TestStagingNeedsNoMoreStoredQuotaThanBefore(t *testing.T) {
	inWorld(t, func(w *world) {
		const size = 8 << 20
		ctx := w.Context()
		tag := w.tag("lab/v@t", size, writes{0: random(1, size)})
		before, err := w.cell.LookUpTenant(ctx, "lab")
		w.must(err)
		w.must(second(w.cell.SetTenant(ctx, "lab", client.TenantChange{QuotaStored: &before.StoredBytes})))
		w.must(w.evict("lab/v@t"))
		w.must(w.store.Stage(ctx, w.cell, "lab/v@t", nil))
		w.wantData("lab/v@t", tag.Digest)
		if after, err := w.cell.LookUpTenant(ctx, "lab"); err != nil || after.Charged.Total > before.StoredBytes+size/64 {
			w.Errorf("charged %+v after staging, and %+v before: %v", after.Charged, before.Charged, err)
		}
		// Copies are free of charge only up to the quota once more.
		w.wantError(second(w.store.Restore(ctx, w.cell, "lab/v@t", archive.RestoreOptions{As: "lab/v@again", Full: true})), errs.NoSpace, "quota")
	})
}
