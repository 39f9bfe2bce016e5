package standby

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"strake/client/archive/internal/follow"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/client/archive/internal/transfer"
	"strake/client/archive/internal/versions"
	"strake/client/checkpoint"
	"strake/internal/errs"
	"strake/proto/pb"
)

const (
	// The job name of a copied checkpoint is jobPrefix followed by the ID of its version.
	jobPrefix = "standby-"
	// holdMark is a snapshot of a checkpoint's manifest volume. It says that the hold is the source's, and not a user's.
	holdMark = "@held-by-source"
)

// run is the standby's copy of a training run, with the IDs of its checkpoints by training step.
type run struct {
	follow.Run
	saves map[int64]string
}

func (j *job) followRun(ctx context.Context, list []versions.Version) error {
	r := &run{Run: follow.Run{Newest: stepFromProto(j.spec.Run.GetNewest())}}
	if j.spec.Run != nil { // Otherwise a run of this name does not belong to the standby.
		if err := j.readRun(ctx, r); err != nil {
			return err
		}
	}
	plan := follow.PlanRun(r.Run, list, j.keep)
	if plan.Source == follow.OtherCell {
		j.report.Run = j.backlogFrom(versions.MostRecent(list), 0)
		return errs.New(errs.Conflict, "", "the checkpoints in %s now come from another cell; the replica keeps those that it has", j.url()).
			WithHint("check the standby's --from; if it is right, run `strake standby promote %s`, remove the checkpoints, and create the standby again", j.name)
	}
	j.report.Run = j.backlogOf(r.Newest, slices.Concat(plan.Latest[:min(len(plan.Latest), 1)], plan.Older))
	ofVolume := j.report.Notices
	// Report these now, because the replica may be promoted during a copy.
	j.report.Notices = append(leftoverNotices("checkpoints", r.Leftovers(list)), ofVolume...)
	err := j.copyLatest(ctx, r, plan.Latest)
	if r.Newest.Snapshot == "" {
		return err
	}
	if err == nil {
		err = j.copyOlder(ctx, r, plan.Older)
	}
	err = errors.Join(err, j.cleanRun(ctx, r, list))
	if failure := j.readRun(ctx, r); failure != nil {
		return cmp.Or(err, failure)
	}
	j.report.Notices = append(leftoverNotices("checkpoints", r.Leftovers(list)), ofVolume...)
	return err
}

func (j *job) readRun(ctx context.Context, r *run) error {
	saves, err := checkpoint.List(ctx, j.cell, j.name.String())
	r.Checkpoints, r.saves = nil, map[int64]string{}
	for _, save := range saves {
		c := follow.Checkpoint{Step: save.Step}
		if id, ok := strings.CutPrefix(save.Job, jobPrefix); ok {
			c.Source, _ = strconv.ParseUint(id, 10, 64) // Any other text leaves it unknown.
		}
		if save.Held {
			switch _, err := j.cell.Snapshot(ctx, save.ID+holdMark); {
			case err == nil:
				c.Hold = follow.HeldBySource
			case errors.Is(err, errs.NotFound):
				c.Hold = follow.HeldByUser
			default:
				return err
			}
		}
		r.Checkpoints, r.saves[save.Step] = append(r.Checkpoints, c), save.ID
	}
	return err
}

// copyLatest makes the first candidate that is intact the run's most recent checkpoint. It returns the first failure.
func (j *job) copyLatest(ctx context.Context, r *run, candidates []versions.Version) (failure error) {
	for _, v := range candidates {
		// A rank is a checkpoint's position in the source's order (see versions.Archive.Rank). The rank
		// that is recorded for the replica never decreases, so if the source has reverted to an earlier
		// checkpoint, that checkpoint still sorts last.
		request := &pb.StepRequest{Run: true, Step: j.newStepProto(v.Archive, format.StepName(v.Step))}
		rank := max(v.Rank(), r.Newest.Rank)
		request.Step.SourceSnapshot = uint64(rank)
		_, err := j.begin(ctx, request)
		if err == nil {
			err = j.save(ctx, r, v, versions.CallOf(rank))
		}
		if err == nil {
			_, err = j.leader.EndStep(ctx, request)
		}
		if err == nil {
			r.Newest = stepFromProto(request.Step)
		}
		failure = cmp.Or(failure, errs.Wrap(err, "copy %s", j.nameOf(v.Archive)))
		if !repo.IsUnreadable(err) {
			break
		}
	}
	return failure
}

func (j *job) copyOlder(ctx context.Context, r *run, list []versions.Version) error {
	j.report.Run = &pb.Backlog{Older: uint32(len(list))}
	var failures []error
	for _, v := range list {
		err := j.save(ctx, r, v, v.Call(r.Newest.Cell, r.Newest.Rank-1))
		failures = append(failures, errs.Wrap(err, "copy %s", j.nameOf(v.Archive)))
		if err == nil {
			j.report.Run.Older--
		} else if !repo.ConcernsOne(err) {
			break
		}
	}
	return errors.Join(failures...)
}

// save copies a checkpoint. All copies count as the saves of one process, so their call numbers (see
// checkpoint.Caller) determine their order.
func (j *job) save(ctx context.Context, r *run, v versions.Version, call uint64) error {
	j.sendReport(ctx)
	a, err := j.load(ctx, v.Archive)
	if err != nil {
		return err
	}
	metadata, err := transfer.ReadMetadata(ctx, a.repo, a.Manifest)
	if err == nil && slices.ContainsFunc(r.Checkpoints, func(c follow.Checkpoint) bool { return c.Step == v.Step && c.Hold == follow.HeldBySource }) {
		err = j.release(ctx, r, v.Step)
	}
	if err != nil {
		return err
	}
	by := checkpoint.Caller{Job: fmt.Sprint(jobPrefix, v.Origin.Snapshot), Process: "standby", Call: call}
	o := checkpoint.BeginOptions{By: by, Overwrite: true}
	return transfer.SaveCheckpoint(ctx, a.repo, a.Manifest, metadata, j.cell, j.name.String(), o, backgroundClass, func(int64) {})
}

// cleanRun frees the saves that were replaced or interrupted, and carries out follow.CleanRun.
func (j *job) cleanRun(ctx context.Context, r *run, list []versions.Version) error {
	_, err := checkpoint.PruneWith(ctx, j.cell, j.name.String(), checkpoint.PruneOptions{Now: true})
	if err := cmp.Or(unlessInUse(err), j.readRun(ctx, r)); err != nil {
		return err
	}
	cleanup := follow.CleanRun(r.Run, list, j.keep)
	var failures []error
	for _, step := range cleanup.Hold {
		failures = append(failures, j.hold(ctx, r, step))
	}
	for _, step := range cleanup.Release {
		failures = append(failures, unlessInUse(j.release(ctx, r, step)))
	}
	for _, step := range cleanup.Remove {
		_, err := checkpoint.RemoveWith(ctx, j.cell, j.name.String(), step, checkpoint.RemoveOptions{Now: true})
		failures = append(failures, unlessInUse(err))
	}
	return errors.Join(failures...)
}

func (j *job) hold(ctx context.Context, r *run, step int64) error {
	_, err := j.cell.CreateSnapshots(ctx, r.saves[step]+holdMark)
	if err == nil || errors.Is(err, errs.AlreadyExists) {
		_, err = checkpoint.Hold(ctx, j.cell, j.name.String(), step)
	}
	return err
}

func (j *job) release(ctx context.Context, r *run, step int64) error {
	if err := checkpoint.Release(ctx, j.cell, j.name.String(), step); err != nil {
		return err
	}
	return j.cell.RemoveSnapshot(ctx, r.saves[step]+holdMark)
}
