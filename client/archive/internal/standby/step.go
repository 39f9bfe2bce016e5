package standby

import (
	"context"
	"errors"
	"time"

	"strake/client"
	"strake/client/archive/internal/follow"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/settings"
	"strake/internal/errs"
	"strake/internal/task"
	"strake/proto/pb"
)

const (
	// resetTimeout bounds the wait for a file system to drop a step (the copying of one archive) that was
	// interrupted.
	resetTimeout = 5 * time.Minute
	resetPoll    = 200 * time.Millisecond
)

// takeStep copies one archive: it gives the replica the archive's content, and then takes a snapshot or a
// tag of that. It creates the replica if there is none. isAhead says that the archive is newer than
// anything in the replica.
func (j *job) takeStep(ctx context.Context, c follow.Copy, isAhead bool) error {
	a, err := j.load(ctx, c.Archive)
	if err != nil {
		return err
	}
	if err := j.createReplica(ctx, a); err != nil {
		return err
	}
	if isAhead {
		j.rewind(ctx, a)
	}
	step := j.newStepProto(c.Archive, c.As)
	step.Digest = a.Images[0].Digest.String()
	before, err := j.begin(ctx, &pb.StepRequest{Step: step})
	if err != nil {
		return err
	}
	earlier, err := j.loadSteps(ctx, append([]*pb.Step{before.Base}, before.Unfinished...)...)
	if err != nil {
		return err
	}
	if err := j.update(ctx, a, earlier); err != nil {
		return err
	}
	takeSnapshot := j.cell.CreateSnapshots
	if a.Kind == format.KindTag {
		takeSnapshot = j.cell.CreateTags
	}
	_, err = takeSnapshot(ctx, j.name.String()+"@"+step.Snapshot)
	return err
}

func (j *job) createReplica(ctx context.Context, a archived) error {
	name := j.name.String()
	r, err := j.leader.GetReplica(ctx, &pb.GetReplicaRequest{Tenant: j.name.Tenant, Volume: j.name.Volume})
	if err == nil && (r.Kind == pb.ReplicaOfFileSystem) != (a.FileSystem != nil) {
		return errs.New(errs.Conflict, "", "the replica is a %s, and the source's name now has another kind", r.Kind).
			WithHint("run `strake standby promote %s`, and then rename or remove it", name)
	}
	if !errors.Is(err, errs.NotFound) {
		return err
	}
	_, err = settings.Decode(a.Settings).Volume.Create(ctx, client.VolumeOptions{}, func(ctx context.Context, o client.VolumeOptions) (err error) {
		if a.FileSystem != nil {
			_, err = j.cell.CreateFileSystem(ctx, name, client.FileSystemOptions{Size: a.FileSystem.Size, K: o.K, M: o.M, Tier: o.Tier, Class: o.Class, Overcommit: true})
			return err
		}
		o.Size, o.Overcommit = a.Images[0].Size, true
		_, err = j.cell.CreateVolume(ctx, name, o)
		return err
	})
	if errors.Is(err, errs.AlreadyExists) {
		return errs.New(errs.AlreadyExists, "", "this cell has a volume or file system of its own named %s, which stays as it is", name).WithHint("rename or remove that")
	}
	return err
}

// begin tells the leader that a step begins, and returns the replica's previous state.
func (j *job) begin(ctx context.Context, request *pb.StepRequest) (*pb.Replica, error) {
	waiting, cancel := context.WithTimeout(ctx, resetTimeout)
	defer cancel()
	for {
		before, err := j.leader.BeginStep(ctx, request)
		if !errors.Is(err, errs.Busy) || task.Real.Sleep(waiting, resetPoll) != nil {
			return before, err
		}
	}
}
