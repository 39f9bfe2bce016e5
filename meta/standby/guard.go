package standby

import (
	"context"

	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/filespb"
	"strake/proto/pb"
)

// use is how a request uses a volume.
type use struct {
	volume   state.VolumeRef
	action   action
	session  uint64 // the session that asks for a lease
	snapshot string // the snapshot that is to be removed
}

type action int

const (
	inspects action = iota
	reads
	changes
	creates
	removes
	removesSnapshot
)

// usesOf returns the uses of volumes in a request that matter if the volume is a replica.
func usesOf(view *state.View, request any) (uses []use) {
	named := func(tenant, name string, a action) []use {
		return []use{{volume: wire.RefIn(tenant, name, 0), action: a}}
	}
	switch r := request.(type) {
	case *filespb.GetFileSystemRequest:
		return []use{{volume: wire.RefIn(r.Tenant, r.Volume, r.Id), action: inspects}}
	case *pb.OpenVolumeRequest:
		return named(r.Tenant, r.Name, reads)
	case *pb.AcquireLeaseRequest:
		return []use{{volume: wire.RefIn(r.Tenant, r.Name, r.Volume), action: changes, session: r.Session}}
	case *pb.CreateVolumeRequest:
		return named(r.Tenant, r.Name, creates)
	case *pb.ResizeVolumeRequest:
		return named(r.Tenant, r.Name, changes)
	case *filespb.SetQuotasRequest:
		return named(r.Tenant, r.Volume, changes)
	case *pb.RollbackVolumeRequest:
		return named(r.Tenant, r.Volume, changes)
	case *pb.AdoptSnapshotRequest:
		if r.Stage { // An evicted tag only gets its own data back.
			return nil
		}
		return named(r.Tenant, r.Volume, changes)
	case *pb.RenameVolumeRequest:
		return named(r.Tenant, r.Name, changes)
	case *pb.EvictTagRequest:
		tag, _ := view.SnapshotByID(layout.SnapshotID(r.Tag))
		branch, _ := view.Volume(tag.Volume) // After a rewind or staging, this is a hidden volume with the same name.
		return named(branch.Tenant, branch.Name, changes)
	case *pb.RemoveVolumeRequest:
		return []use{{volume: wire.RefIn(r.Tenant, r.Name, r.Id), action: removes}}
	case *filespb.RemoveFileSystemRequest:
		return named(r.Tenant, r.Volume, removes)
	case *pb.RemoveSnapshotRequest:
		return []use{{volume: wire.RefIn(r.Tenant, r.Volume, 0), action: removesSnapshot, snapshot: r.Name}}
	case *pb.CreateSnapshotsRequest:
		for _, item := range r.Items {
			uses = append(uses, named(item.Tenant, item.Volume, changes)...)
		}
	}
	return uses
}

// Guard keeps users from changing replicas or reading a partly applied step (an archive that a job is
// applying), and restricts each job to its own replica, for as long as the replica follows its source (S1
// in doc.go).
func (s *Service) Guard(handle grpc.UnaryHandler) grpc.UnaryHandler {
	return func(ctx context.Context, request any) (reply any, _ error) {
		view := s.store.View()
		uses := usesOf(view, request)
		if token := pb.StandbyJobOf(ctx); token != 0 && len(uses) > 0 {
			err := s.asJob(ctx, token, func(view *state.View, job Job) (err error) {
				for _, u := range uses {
					if err := u.checkJob(view, job); err != nil {
						return err
					}
				}
				reply, err = handle(ctx, request)
				return err
			})
			return reply, err
		}
		for _, u := range uses {
			if err := u.checkUser(view); err != nil {
				return nil, err
			}
		}
		return handle(ctx, request)
	}
}

// replica returns the replica that a use concerns, unless the replica has been promoted. The volumes of a
// run's checkpoints concern the run.
func (u use) replica(view *state.View) (replica, bool) {
	name := keyOf(u.volume.Tenant, u.volume.Name)
	v, missing := view.Resolve(u.volume)
	if missing == nil {
		name = keyOf(v.Tenant, v.Name)
	}
	if save, ok := layout.ParseCheckpointVolume(name); ok {
		r, ok := find(view, save.Prefix)
		return r, ok && r.Phase != promoted
	}
	if missing != nil || v.Removed {
		return replica{}, false
	}
	return of(view, &v)
}

func (u use) checkJob(view *state.View, job Job) error {
	r, isReplica := u.replica(view)
	v, missing := view.Resolve(u.volume)
	switch isOwn := isReplica && r.Phase == following && r.name() == job.name; {
	case isOwn && u.action == removesSnapshot && !r.isRun() && u.isSnapshotOpen(view):
		// The reader keeps the data alive anyway, and a mount needs the snapshot's name to survive a
		// restart of its process.
		return errs.New(errs.Busy, "", "the step %s is being read", u.snapshot)
	case isOwn:
		return nil
	case u.action == creates && keyOf(u.volume.Tenant, u.volume.Name) == job.Key:
		return nil
	case u.action != creates && (missing != nil || v.Removed || v.IsData()):
		return nil
	}
	return errs.New(errs.PermissionDenied, "", "the job for %s may change only its own replica", job.name)
}

func (u use) isSnapshotOpen(view *state.View) bool {
	f, err := view.FindSnapshot(u.volume, u.snapshot)
	_, isOpen := view.StandOn(f.ID)
	return err == nil && isOpen
}

func (u use) checkUser(view *state.View) error {
	r, isReplica := u.replica(view)
	if !isReplica || u.isAllowed(view, r) {
		return nil
	}
	name := r.name().String()
	promote := "to end that, run `strake standby promote " + name + "`"
	switch {
	case r.Phase == promoting:
		return errs.New(errs.Busy, "", "%s is being promoted", name).WithHint("try again in a few seconds; `strake standby ls` shows its state")
	case r.isRun() && u.action == creates:
		return errs.New(errs.ReadOnly, "", "the run %s is a standby's replica", name).WithHint("save under another name; %s", promote)
	case r.isRun() || u.action == removes:
		return errs.New(errs.ReadOnly, "", "%s is a standby's replica", name).
			WithHint("the standby removes old steps itself; to remove more, an administrator first runs `strake standby promote %s`", name)
	case u.action == removesSnapshot:
		return errs.New(errs.Busy, "", "the standby needs this step of %s", name).WithHint("the standby removes its old steps itself")
	case !r.Newest.exists():
		return errs.New(errs.ReadOnly, "", "%s is a standby's replica, and its first step has not arrived", name).WithHint("`strake standby ls` shows its state")
	}
	return errs.New(errs.ReadOnly, "", "%s is a standby's replica", name).WithHint("work on a copy of its newest step, %s@%s; %s", name, r.Newest.Snapshot, promote)
}

// isAllowed reports whether a caller other than the replica's job may use the replica in this way.
func (u use) isAllowed(view *state.View, r replica) bool {
	_, covered := standbysOf(view).governing(r.name())
	switch {
	case r.isRun() && u.action == creates:
		return false
	case r.isRun() && (u.action == reads || !covered):
		return true
	case u.action == inspects || u.action == creates: // A create fails later, because the name is taken.
		return true
	case u.action == removes:
		return r.Phase == following && (!covered || r.Gone != "")
	case u.action == removesSnapshot && r.isRun():
		return false
	case u.action == removesSnapshot:
		// Removing an older step's snapshot at worst makes that step count as unfinished (S2 in doc.go).
		return u.snapshot != r.Newest.Snapshot
	}
	session, _ := view.Session(layout.SessionID(u.session))
	return session.Janitor || layout.IsRecovery(session.Owner) || layout.IsJobNamed(session.Owner, layout.NameServerJob)
}
