package standby

import (
	"context"
	"strings"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/version"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/proto/pb"
)

// This file holds the RPCs that standby jobs call. A job updates a replica in steps, each of which applies
// one archive; see doc.go.

// GetStandbyJob implements pb.StandbysServer.
func (s *Service) GetStandbyJob(ctx context.Context, _ *pb.GetStandbyJobRequest) (*pb.StandbyJob, error) {
	out := &pb.StandbyJob{}
	return out, s.asJob(ctx, pb.StandbyJobOf(ctx), func(view *state.View, job Job) error {
		out.Standby, out.TracksBacklog = job.standby.message(), true
		out.RenamesSteps = version.Level(view.Version()) >= version.ReplicaRenames
		if job.Lists {
			return nil
		}
		out.Name, out.Cache = job.Key, s.cacheOf(job.name)
		if r, ok := find(view, job.Key); ok {
			out.Volume = r.message()
		}
		if r, ok := find(view, runKey(job.name)); ok {
			out.Run = r.message()
		}
		return nil
	})
}

// ReportOffers implements pb.StandbysServer.
func (s *Service) ReportOffers(ctx context.Context, r *pb.Offers) (*pb.StandbyReply, error) {
	return &pb.StandbyReply{}, s.asJob(ctx, pb.StandbyJobOf(ctx), func(_ *state.View, job Job) error {
		found := scan{setting: job.standby.Setting, at: s.now(), offers: map[layout.VolumeName]offer{}}
		for name, fingerprint := range r.GetFingerprints() {
			n, err := layout.ParseVolumeName(name)
			if err != nil || n.Snapshot != "" || !job.Lists {
				return errs.New(errs.InvalidArgument, "", "the job cannot offer %q", name)
			}
			found.offers[n] = offer{fingerprint, bounded(r.GetNewest()[name])}
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.scans[job.standby.key()] = found
		return nil
	})
}

// Create creates a volume for a job, together with its row.
func (s *Service) Create(ctx context.Context, cmd state.CreateVolume) (layout.VolumeID, error) {
	r := replica{Tenant: cmd.Tenant, Name: cmd.Name, Kind: pb.ReplicaOfVolume}
	if cmd.FileSystem.Bytes > 0 {
		r.Kind = pb.ReplicaOfFileSystem
	}
	id := cmd.ID
	cmd.ID = 0
	err := s.store.Update(ctx, id, func(tx *consensus.Tx) error {
		tx.Also = cmd
		return add(tx, r)
	})
	if err != nil {
		return 0, err
	}
	v, err := s.store.View().Resolve(state.VolumeRef{Tenant: cmd.Tenant, Name: cmd.Name})
	return v.ID, err
}

// Creates reports whether a request to create a volume must be handled by Create.
func Creates(ctx context.Context, name string) bool {
	return pb.StandbyJobOf(ctx) != 0 && layout.ReservedFor(name) == ""
}

func add(tx *consensus.Tx, r replica) error {
	if replicas.Count(tx, "") >= pb.MaxReplicas {
		return errs.New(errs.TooLarge, "", "a cell has at most %d replicas", pb.MaxReplicas).WithHint("follow fewer names")
	}
	replicas.Put(tx, r.key(), r)
	return nil
}

// change runs an update of a job's volume or run. It adds the row of a run that has none.
func (s *Service) change(ctx context.Context, isRun bool, change func(*consensus.Tx, replica) error) error {
	return s.asJob(ctx, pb.StandbyJobOf(ctx), func(_ *state.View, job Job) error {
		return s.store.Update(ctx, 0, func(tx *consensus.Tx) error {
			key := job.Key
			if isRun {
				key = runKey(job.name)
			}
			r, ok := find(tx.View, key)
			switch {
			case !ok && isRun && hasCheckpoints(tx.View, job.name):
				return errs.New(errs.AlreadyExists, "", "this cell has a run of its own with that name").WithHint("remove its checkpoints, or follow fewer names")
			case !ok && isRun:
				r = replica{Tenant: job.name.Tenant, Name: job.name.Volume, Kind: pb.ReplicaOfRun}
				return add(tx, r)
			case !ok || r.Phase != following:
				return errs.New(errs.Conflict, "", "%s is not a replica that takes steps", job.name)
			}
			return change(tx, r)
		})
	})
}

func hasCheckpoints(view *state.View, run layout.VolumeName) bool {
	const pageSize = 4 // The first volume nearly always decides.
	stem := runKey(run)
	for after, more := stem+".s", true; more; {
		var page []state.Volume
		page, more = view.Volumes(run.Tenant, after, pageSize)
		for _, v := range page {
			after = keyOf(v.Tenant, v.Name)
			if !strings.HasPrefix(after, stem+".s") {
				return false
			}
			if save, ok := layout.ParseCheckpointVolume(after); ok && save.Prefix == stem {
				return true
			}
		}
	}
	return false
}

// BeginStep implements pb.StandbysServer.
func (s *Service) BeginStep(ctx context.Context, request *pb.StepRequest) (*pb.Replica, error) {
	next, err := stepIn(request.GetStep())
	if err != nil {
		return nil, err
	}
	before, mustWait := &pb.Replica{}, false
	err = s.change(ctx, request.GetRun(), func(tx *consensus.Tx, r replica) error {
		before = r.message()
		v, isVolume := r.volume(tx.View)
		if !isVolume {
			return nil
		}
		if _, err := tx.FindSnapshot(state.VolumeRef{ID: v.ID}, next.Snapshot); err == nil {
			return errs.New(errs.AlreadyExists, "", "%s already has a snapshot named %s", r.name(), next.Snapshot)
		}
		mustWait = v.IsIndex() && len(r.Unfinished) > 0
		if mustWait {
			r.requestReset(tx, &v)
			return nil
		}
		r.begin(next)
		replicas.Put(tx, r.key(), r)
		return nil
	})
	if err == nil && mustWait {
		err = errs.New(errs.Busy, "", "the file system is dropping a step that was interrupted")
	}
	return before, err
}

// EndStep implements pb.StandbysServer.
func (s *Service) EndStep(ctx context.Context, request *pb.StepRequest) (*pb.StandbyReply, error) {
	done, err := stepIn(request.GetStep())
	if err != nil {
		return nil, err
	}
	return &pb.StandbyReply{}, s.change(ctx, true, func(tx *consensus.Tx, r replica) error {
		r.Base, r.Newest = done, done // The source may have gone back to an earlier checkpoint.
		replicas.Put(tx, r.key(), r)
		return nil
	})
}

// RenameStep implements pb.StandbysServer.
func (s *Service) RenameStep(ctx context.Context, request *pb.RenameStepRequest) (*pb.StandbyReply, error) {
	return &pb.StandbyReply{}, s.change(ctx, false, func(tx *consensus.Tx, r replica) error {
		f, exists := tx.SnapshotByID(layout.SnapshotID(request.GetSnapshot()))
		if !exists || f.Removed || f.Family != r.Family {
			return errs.New(errs.NotFound, "", "%s has no snapshot %d", r.name(), request.GetSnapshot())
		}
		if f.Name != request.GetName() {
			tx.Also = state.RenameSnapshot{Volume: state.VolumeRef{Tenant: r.Tenant, Name: r.Name}, From: f.Name, To: request.GetName()}
			r.rename(f.Name, request.GetName())
			replicas.Put(tx, r.key(), r)
		}
		return nil
	})
}

// RewindReplica implements pb.StandbysServer.
func (s *Service) RewindReplica(ctx context.Context, _ *pb.RewindReplicaRequest) (*pb.StandbyReply, error) {
	return &pb.StandbyReply{}, s.change(ctx, false, func(tx *consensus.Tx, r replica) error {
		if !r.isAtNewest() {
			r.rewind(tx, s.now())
			replicas.Put(tx, r.key(), r)
		}
		return nil
	})
}

// ReportSource implements pb.StandbysServer.
func (s *Service) ReportSource(ctx context.Context, report *pb.SourceReport) (*pb.StandbyReply, error) {
	return &pb.StandbyReply{}, s.change(ctx, false, func(tx *consensus.Tx, r replica) error {
		r.Gone = bounded(report.GetGone())
		replicas.Put(tx, r.key(), r)
		return nil
	})
}

func bounded(text string) string { return strings.ToValidUTF8(text[:min(len(text), maxText)], "") }
