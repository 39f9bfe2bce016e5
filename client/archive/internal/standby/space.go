package standby

import (
	"cmp"
	"context"
	"errors"

	"strake/client"
	"strake/client/archive/internal/follow"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/transfer"
	"strake/client/archive/internal/versions"
	"strake/internal/errs"
	"strake/proto/pb"
)

// freeSpace removes the old snapshots of the job's replica, and evicts the tags that need not stay on flash.
func (j *job) freeSpace(ctx context.Context, list []versions.Version, lacksRoom bool) error {
	r, err := j.replica(ctx)
	if err != nil {
		return err
	}
	failures := []error{j.remove(ctx, follow.Surplus(r, j.keep)...)}
	for _, e := range follow.Evictions(r, list, lacksRoom) {
		err := unlessInUse(j.evict(ctx, e))
		failures = append(failures, errs.Wrap(err, "evict %s@%s", j.name, e.Tag.Name))
		if errs.KindOf(err).Retryable() {
			break
		}
	}
	return errors.Join(failures...)
}

// unlessInUse drops the error for something that is being read or is gone. A later job tries again.
func unlessInUse(err error) error {
	if errors.Is(err, errs.NotFound) || errors.Is(err, errs.Busy) {
		return nil
	}
	return err
}

func (j *job) remove(ctx context.Context, list ...follow.Snapshot) error {
	for _, s := range list {
		if err := unlessInUse(j.cell.RemoveSnapshot(ctx, j.name.String()+"@"+s.Name)); err != nil {
			return errs.Wrap(err, "remove an old step")
		}
	}
	return nil
}

// evict first reads the whole archive, because the replica may have the last intact copy.
func (j *job) evict(ctx context.Context, e follow.Eviction) error {
	tag, err := j.cell.Snapshot(ctx, j.name.String()+"@"+e.Tag.Name)
	if err != nil || tag.Open || len(tag.Clones) > 0 {
		return err
	}
	a, err := j.load(ctx, e.To.Archive)
	if err != nil {
		return err
	}
	survey, err := transfer.SurveyImage(ctx, a.repo, a.Images[0], func(int64) {})
	if err := cmp.Or(err, survey.Damage); err != nil {
		return err
	}
	return j.cell.EvictTag(ctx, tag, client.Eviction{URL: j.url(), Digest: a.Images[0].Digest.String()})
}

// rewind rolls the replica's volume back to its copy of the newest archive, if copying next then takes less
// space (see follow.ShouldRewind). It ignores failures, which only make that copy larger.
func (j *job) rewind(ctx context.Context, next archived) {
	r := j.spec.Volume
	if r.GetBase().GetSnapshot() == r.GetNewest().GetSnapshot() || len(r.GetUnfinished()) > 0 {
		return
	}
	earlier, _ := j.loadSteps(ctx, r.Base, r.Newest)
	if len(earlier) == 0 || earlier[1].Kind != format.KindTag { // A snapshot is pruned soon, which frees the duplicate blocks.
		return
	}
	if follow.ShouldRewind(earlier[0].layers(ctx), earlier[1].layers(ctx), next.layers(ctx)) {
		_, _ = j.leader.RewindReplica(ctx, &pb.RewindReplicaRequest{})
	}
}

// layers returns the layers of a volume's archive, up to the first page that it cannot read.
func (a archived) layers(ctx context.Context) follow.Layers {
	layers := follow.Layers{}
	for _, ref := range a.Images[0].Pages {
		page, err := a.repo.Page(ctx, a.Images[0], ref.Offset)
		if err != nil {
			break
		}
		for chunk := range page.Chunks() {
			for _, l := range chunk.Layers {
				layers[l.SHA256] = int64(l.Entries) * format.BlockBytes
			}
		}
	}
	return layers
}
