package archive

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"strake/client"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/client/archive/internal/settings"
	"strake/client/archive/internal/standby"
	"strake/client/archive/internal/transfer"
	"strake/client/checkpoint"
	"strake/internal/errs"
	"strake/internal/pb/standbypb"
	"strake/internal/task"
)

// This file has the steps of a standby. Each gives a replica the content of one archive.

// resetTimeout bounds the wait for a file system to drop a step that was interrupted.
const resetTimeout = 5 * time.Minute

// stepOf returns what a listing says about the step to an archive.
func stepOf(a Info) *standbypb.Step {
	s := &standbypb.Step{Archive: a.Name, Snapshot: a.name().Snapshot, TakenUnixNs: a.TakenAt.UnixNano(), SourceCell: a.origin.Cell, SourceSnapshot: a.origin.Snapshot,
		SourceFamily: a.origin.Family}
	if policies := settings.Decode([]byte(a.settings)).Policies; len(policies) > 0 && policies[0].URL != "" && a.Kind != format.KindCheckpoint {
		s.SourceEveryNs = int64(policies[0].Every)
	}
	return s
}

// strangerIn says what else than a replica's source has made an archive, or returns "".
func strangerIn(a Info, r *standbypb.Replica) string {
	has := r.GetNewest()
	switch {
	case has == nil:
	case a.origin.Cell != has.SourceCell:
		return "another cell"
	case a.Kind != format.KindCheckpoint && a.origin.Family != has.SourceFamily && min(a.origin.Family, has.SourceFamily) != 0:
		return "another volume"
	}
	return ""
}

func (f *follower) load(ctx context.Context, name string) (standby.Archived, error) {
	n, record, err := f.store.lookUp(ctx, name)
	if errors.Is(err, errs.Unauthenticated) {
		err = &errs.Error{Kind: errs.Unauthenticated, Cause: err,
			Hint: errs.HintOf(err) + "; that is a flag of `strake standby create`, and the file must be on every chunk server"}
	}
	return standby.Archived{Repo: f.store.repo(n), Manifest: record.Manifest}, err
}

// loadEarlier returns the archives of a replica's base and of its unfinished steps, or none if one of them is gone or has lost its key.
func (f *follower) loadEarlier(ctx context.Context, r *standbypb.Replica) (list []standby.Archived, _ error) {
	if r.Base == nil {
		return nil, nil
	}
	for _, step := range append([]*standbypb.Step{r.Base}, r.Unfinished...) {
		a, err := f.load(ctx, step.Archive)
		if errs.KindOf(err).Retryable() {
			return nil, err
		}
		if err != nil || a.Images[0].Digest.String() != step.Digest {
			return nil, nil
		}
		list = append(list, a)
	}
	return list, nil
}

// takeStep creates the replica if there is none. present has the names of its snapshots.
func (f *follower) takeStep(ctx context.Context, info Info, present map[string]bool) error {
	a, err := f.load(ctx, info.Name)
	if err != nil {
		return err
	}
	if err := f.createReplica(ctx, a); err != nil {
		return err
	}
	step := stepOf(info)
	step.Digest, step.Snapshot = a.Images[0].Digest.String(), freeName(info, present)
	before, err := f.begin(ctx, &standbypb.StepRequest{Step: step})
	if err != nil {
		return err
	}
	earlier, err := f.loadEarlier(ctx, before)
	if err != nil {
		return err
	}
	err = standby.Target{Cell: f.cell, Name: f.name, Token: f.token}.Update(ctx, a, earlier)
	if err != nil {
		return err
	}
	freeze := f.cell.CreateSnapshots
	if a.Kind == format.KindTag {
		freeze = f.cell.CreateTags
	}
	_, err = freeze(ctx, f.name.String()+"@"+step.Snapshot)
	return err
}

func (f *follower) createReplica(ctx context.Context, a standby.Archived) error {
	name := f.name.String()
	r, err := f.leader.GetReplica(ctx, &standbypb.GetReplicaRequest{Tenant: f.name.Tenant, Volume: f.name.Volume})
	if err == nil && (r.Kind == standbypb.ReplicaOfFileSystem) != (a.FileSystem != nil) {
		return errs.New(errs.Conflict, "", "the replica is a %s, and the source's name now has another kind", r.Kind).
			WithHint("run `strake standby promote %s`, and then rename or remove it", name)
	}
	if !errors.Is(err, errs.NotFound) {
		return err
	}
	err = (&restorer{manifest: a.Manifest}).createAsArchived(func(o client.VolumeOptions) (err error) {
		if a.FileSystem != nil {
			_, err = f.cell.CreateFileSystem(ctx, name, client.FileSystemOptions{Size: a.FileSystem.Size, K: o.K, M: o.M, Tier: o.Tier, Class: o.Class, Overcommit: true})
			return err
		}
		o.Size, o.Overcommit = a.Images[0].Size, true
		_, err = f.cell.CreateVolume(ctx, name, o)
		return err
	})
	if errors.Is(err, errs.AlreadyExists) {
		return errs.New(errs.AlreadyExists, "", "this cell has a volume or file system of its own named %s, which stays as it is", name).WithHint("rename or remove that")
	}
	return err
}

// begin records a step, and returns the replica as it was before.
func (f *follower) begin(ctx context.Context, request *standbypb.StepRequest) (*standbypb.Replica, error) {
	waiting, cancel := context.WithTimeout(ctx, resetTimeout)
	defer cancel()
	for {
		before, err := f.leader.BeginStep(ctx, request)
		if !errors.Is(err, errs.Busy) || task.Real.Sleep(waiting, pollInterval) != nil {
			return before, err
		}
	}
}

// followRun saves the run's newest checkpoint, and removes those beyond the number that the standby keeps.
func (f *follower) followRun(ctx context.Context, h *holding, run *standbypb.Replica) error {
	newer := slices.DeleteFunc(slices.Clone(h.archives), func(a Info) bool { return a.Kind != format.KindCheckpoint || !stepOf(a).IsAfter(run.GetNewest()) })
	slices.SortStableFunc(newer, newestFirst)
	if len(newer) > 0 && strangerIn(newer[0], run) != "" {
		return errs.New(errs.Conflict, "", "the checkpoints in %s now come from another cell; the replica keeps those that it has", f.store.URL()).
			WithHint("check the standby's --from; if it is right, run `strake standby promote %s`, remove the checkpoints, and create the standby again", f.name)
	}
	var failure error
	for _, info := range newer[:min(len(newer), maxFallbacks)] {
		err := errs.Wrap(f.saveCheckpoint(ctx, info), "copy %s", info.Name)
		failure = cmp.Or(failure, err)
		if !repo.IsUnreadable(err) {
			break
		}
	}
	if run == nil { // If the job has begun one, that has a single checkpoint. Any other run is not the standby's.
		return failure
	}
	_, err := checkpoint.PruneWith(ctx, f.cell, f.name.String(), checkpoint.PruneOptions{Keep: f.keep, Now: true})
	if errors.Is(err, errs.NotFound) {
		err = nil
	}
	return cmp.Or(failure, err)
}

func (f *follower) saveCheckpoint(ctx context.Context, info Info) error {
	a, err := f.load(ctx, info.Name)
	if err != nil {
		return err
	}
	request := &standbypb.StepRequest{Run: true, Step: stepOf(info)}
	request.Step.Snapshot = stepName(a.Checkpoint.Step)
	if _, err := f.begin(ctx, request); err != nil {
		return err
	}
	metadata, err := transfer.ReadMetadata(ctx, a.Repo, a.Manifest)
	if err == nil {
		err = transfer.SaveCheckpoint(ctx, a.Repo, a.Manifest, metadata, f.cell, f.name.String(), backgroundClass, func(int64) {})
	}
	if err == nil {
		_, err = f.leader.EndStep(ctx, request)
	}
	return err
}
