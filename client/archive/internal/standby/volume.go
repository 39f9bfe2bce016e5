package standby

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"strake/client/archive/internal/follow"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/prefix"
	"strake/client/archive/internal/repo"
	"strake/client/archive/internal/versions"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

const (
	dormantNote = "all its versions are evicted or removed in the source cell"
	// rollbackKind is the kind of the snapshot in which a rollback saves a volume's content.
	rollbackKind = "automatic"
)

func (j *job) followVolume(ctx context.Context, store follow.Store) error {
	r := replicaFromProto(j.name.Volume, j.spec.Volume)
	newName := j.sibling(store.RenamedTo(r))
	if newName.Volume != "" && j.pattern.Covers(newName) {
		if err := j.rename(ctx, newName); !errors.Is(err, errs.AlreadyExists) && !errors.Is(err, errs.InvalidArgument) {
			return err
		}
	}
	source, list := store.SourceOf(r)
	switch source {
	case follow.Absent:
		return nil
	case follow.Vanished:
		return errs.New(errs.NotFound, "", "%s no longer has archives of it; the replica keeps its steps", j.url()).
			WithHint("check the store and the source's policy, or end that with `strake standby promote %s`", j.name)
	case follow.OtherCell:
		return j.refuse(ctx, store.Newest(r.Name), "another cell")
	case follow.OtherVolume:
		return j.refuse(ctx, store.Newest(r.Name), "another volume")
	case follow.Renamed:
		return j.setNote(ctx, "renamed to "+newName.String()+" in the source cell")
	case follow.Removed:
		return errors.Join(j.catchUp(ctx, list), j.setNote(ctx, "removed in the source cell"))
	case follow.Dormant:
		return errors.Join(j.catchUp(ctx, list), j.setNote(ctx, dormantNote))
	}
	if !r.Exists && j.awaitsRename(ctx, store) {
		return nil
	}
	return errors.Join(j.setNote(ctx, ""), j.catchUp(ctx, list))
}

// replicaFromProto converts a replica, which may be nil, without its snapshots.
func replicaFromProto(name string, r *pb.Replica) follow.Replica {
	return follow.Replica{Name: name, Exists: r != nil, Ended: r.GetGone() != "", Newest: stepFromProto(r.GetNewest())}
}

// replica returns the job's volume as it is now. It removes the snapshots that a rewind has left behind.
func (j *job) replica(ctx context.Context) (follow.Replica, error) {
	now, err := j.leader.GetReplica(ctx, &pb.GetReplicaRequest{Tenant: j.name.Tenant, Volume: j.name.Volume})
	if errors.Is(err, errs.NotFound) {
		return replicaFromProto(j.name.Volume, nil), nil
	} else if err != nil {
		return follow.Replica{}, err
	}
	r := replicaFromProto(j.name.Volume, now)
	list, err := prefix.Snapshots(ctx, j.cell, j.name.String(), false)
	for _, info := range list {
		_, name, _ := strings.Cut(info.Name, "@")
		s := follow.Snapshot{ID: info.ID, Name: name, IsTag: info.Kind == format.KindTag, Size: info.Size, Evicted: info.Evicted != nil, Held: len(info.Holds) > 0}
		if info.DigestVersion == 2 {
			s.Digest = info.Digest
		}
		if info.Kind == rollbackKind {
			err = cmp.Or(err, j.remove(ctx, s))
		} else {
			r.Snapshots = append(r.Snapshots, s)
		}
	}
	return r, err
}

// setNote records why the replica expects no further archives from its source. An empty note means that it
// expects more.
func (j *job) setNote(ctx context.Context, note string) error {
	if j.spec.Volume == nil || note == j.spec.Volume.Gone {
		return nil
	}
	_, err := j.leader.ReportSource(ctx, &pb.SourceReport{Gone: note})
	return err
}

func (j *job) refuse(ctx context.Context, newest versions.Version, owner string) error {
	j.report.Volume = j.backlogFrom(newest, 0)
	note := "its name now has archives of " + owner
	refusal := errs.New(errs.Conflict, "", "%s in %s; the replica keeps its steps", note, j.url()).
		WithHint("check the standby's --from; if it is right, copy what you still need and remove the replica, and the standby follows the new source")
	return errors.Join(refusal, j.setNote(ctx, note))
}

// rename follows the source to its new name. It drops evicted tags, which would block the rename and have
// no data in this cell.
func (j *job) rename(ctx context.Context, to layout.VolumeName) error {
	if _, err := j.cell.RenameVolume(ctx, j.name.String(), to.String()); !errors.Is(err, errs.Busy) {
		return err
	}
	r, err := j.replica(ctx)
	if err == nil {
		err = j.remove(ctx, slices.DeleteFunc(r.Snapshots, func(s follow.Snapshot) bool { return !s.Evicted })...)
	}
	if err == nil {
		_, err = j.cell.RenameVolume(ctx, j.name.String(), to.String())
	}
	return err
}

// awaitsRename reports whether the job for a former name is about to rename its replica to this job's name.
func (j *job) awaitsRename(ctx context.Context, store follow.Store) bool {
	return slices.ContainsFunc(store.FormerNames(), func(former string) bool {
		r, err := j.leader.GetReplica(ctx, &pb.GetReplicaRequest{Tenant: j.name.Tenant, Volume: former})
		isFollowed := err == nil && j.pattern.Covers(j.sibling(former)) && (r.Gone == "" || r.Gone == dormantNote)
		return isFollowed && store.RenamedTo(replicaFromProto(former, r)) == j.name.Volume
	})
}

// catchUp makes a plan and carries it out.
func (j *job) catchUp(ctx context.Context, list []versions.Version) error {
	r, err := j.replica(ctx)
	if err != nil {
		return err
	}
	plan := follow.PlanVolume(r, list, j.spec.RenamesSteps)
	misnamed := j.describe(r, list, plan)
	if err := j.remove(ctx, plan.Drops...); err != nil {
		return err
	}
	for _, rename := range plan.Renames {
		if _, err := j.leader.RenameStep(ctx, &pb.RenameStepRequest{Snapshot: rename.Snapshot, Name: rename.To}); err != nil {
			return errs.Wrap(err, "rename a step to %s", rename.To)
		}
	}
	renamed, err := j.replica(ctx)
	if err != nil {
		return err
	}
	j.report.Notices = append(leftoverNotices("tags", renamed.Leftovers(list)), j.report.Notices...) // The leader keeps only the first few.
	err = j.copyAll(ctx, r.Newest, plan.Copies)
	return errors.Join(err, misnamed, j.freeSpace(ctx, list, errors.Is(err, errs.NoSpace)))
}

// copyAll performs the copies of a plan, and keeps the leader informed of those that remain.
func (j *job) copyAll(ctx context.Context, newest follow.Step, copies []follow.Copy) error {
	var missing []versions.Version
	for _, c := range copies {
		if !c.Optional {
			missing = append(missing, c.Version)
		}
	}
	j.report.Volume = j.backlogOf(newest, missing)
	var failures []error
	hasCopied := false
	for _, c := range copies {
		if c.Optional && hasCopied {
			continue
		}
		j.sendReport(ctx)
		isAhead := newest.Precedes(c.Version)
		if err := j.takeStep(ctx, c, isAhead); err != nil {
			failures = append(failures, errs.Wrap(err, "copy %s", j.nameOf(c.Archive)))
			if !repo.ConcernsOne(err) {
				break
			}
			continue
		}
		if isAhead {
			newest = stepFromProto(j.newStepProto(c.Archive, c.As))
		}
		hasCopied, missing = true, slices.DeleteFunc(missing, func(v versions.Version) bool { return v.Root == c.Root })
		j.report.Volume = j.backlogOf(newest, missing)
	}
	return errors.Join(failures...)
}
