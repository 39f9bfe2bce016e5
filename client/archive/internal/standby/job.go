package standby

import (
	"context"
	"errors"
	"strings"
	"time"

	"strake/client"
	"strake/client/archive/internal/follow"
	"strake/client/archive/internal/prefix"
	"strake/client/archive/internal/repo"
	"strake/client/archive/internal/versions"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

const backgroundClass = "background"

// Run fetches the job for a token from the leader, and carries it out. open returns a store, and the
// function that closes it.
func Run(ctx context.Context, cell *client.Cell, token uint64, open func(client.Policy) (prefix.Prefix, func(), error)) error {
	ctx = pb.AsStandbyJob(ctx, token)
	leader := pb.NewStandbysClient(cell.Internal().Leader())
	spec, err := leader.GetStandbyJob(ctx, &pb.GetStandbyJobRequest{})
	if err != nil {
		return err
	}
	from := spec.GetStandby()
	store, closeStore, err := open(client.Policy{URL: from.Url, Endpoint: from.Endpoint, Region: from.Region, Profile: from.Profile,
		CredentialsFile: from.CredentialsFile, KeyFile: from.KeyFile})
	if err != nil {
		return err
	}
	defer closeStore()
	store.Objects = repo.ReadOnly{Objects: store.Objects}
	j := &job{target: target{cell: cell.ForJob("", backgroundClass), token: token}, spec: spec, leader: leader, store: store,
		keep: int(from.Keep), report: &pb.BacklogReport{}}
	j.pattern, _ = layout.ParsePattern(from.Pattern) // The leader has validated the pattern and the name.
	if spec.Name == "" {
		return j.list(ctx)
	}
	j.name, _ = layout.ParseVolumeName(spec.Name)
	err = j.follow(ctx)
	if errs.KindOf(err) == errs.NoSpace && errs.ReasonOf(err) != errs.OverQuota { // The usual hint is about a volume that users can write.
		err = &errs.Error{Kind: errs.NoSpace, Cause: err,
			Hint: "add devices, delete other data, or keep fewer steps with `strake standby create --keep`"}
	}
	return err
}

// job is one call of Run.
type job struct {
	target
	spec    *pb.StandbyJob // from the leader; has the replicas as they were when the job began
	leader  pb.StandbysClient
	store   prefix.Prefix
	pattern layout.Pattern
	keep    int

	archives []versions.Archive // all that the job has found
	report   *pb.BacklogReport
}

func (j *job) list(ctx context.Context) error {
	found, err := j.store.Offers(ctx, j.pattern)
	if err != nil {
		return err
	}
	offers := &pb.Offers{Fingerprints: map[string]uint64{}, Newest: map[string]string{}}
	for _, o := range found {
		key := o.Name.Tenant + "/" + o.Name.Volume
		offers.Fingerprints[key] = o.Fingerprint
		if len(offers.Newest) < pb.MaxReplicas { // That keeps the request within its limit.
			offers.Newest[key] = o.Newest
		}
	}
	_, err = j.leader.ReportOffers(ctx, offers)
	return err
}

func (j *job) follow(ctx context.Context) error {
	store, failures, err := j.read(ctx)
	if err != nil {
		return err
	}
	if !j.spec.Volume.IsPromoted() {
		failures = append(failures, j.followVolume(ctx, store))
	}
	if !j.spec.Run.IsPromoted() {
		failures = append(failures, j.followRun(ctx, store.Checkpoints))
	}
	j.sendReport(ctx)
	return errors.Join(failures...)
}

// sendReport ignores a failure, which must not stop the replication. The next report replaces this one.
func (j *job) sendReport(ctx context.Context) {
	if _, err := j.leader.ReportBacklog(ctx, j.report); err == nil {
		j.report.Cache = nil
	}
}

func (j *job) notice(text string) { j.report.Notices = append(j.report.Notices, text) }

func (j *job) url() string { return j.store.Objects.URL(j.store.Dir) }

// sibling returns another name of the job's tenant.
func (j *job) sibling(volume string) layout.VolumeName {
	return layout.VolumeName{Tenant: j.name.Tenant, Volume: volume}
}

// nameOf returns the full name under which an archive is stored.
func (j *job) nameOf(a versions.Archive) string { return j.sibling(a.Dir).String() + "@" + a.Stored }

// backlogOf describes the versions that a replica lacks, which are newest first.
func (j *job) backlogOf(newest follow.Step, missing []versions.Version) *pb.Backlog {
	if len(missing) == 0 || !newest.Precedes(missing[0]) {
		return &pb.Backlog{Older: uint32(len(missing))}
	}
	return j.backlogFrom(missing[0], len(missing)-1)
}

// backlogFrom describes a replica that lacks a newer archive, and some older ones.
func (j *job) backlogFrom(newer versions.Version, older int) *pb.Backlog {
	return &pb.Backlog{Newer: j.nameOf(newer.Archive), NewerTakenUnixNs: newer.TakenAt.UnixNano(), Older: uint32(older)}
}

// newStepProto returns the leader's record of a step: the copying of one archive to a replica, under the given
// snapshot name.
func (j *job) newStepProto(a versions.Archive, snapshot string) *pb.Step {
	return &pb.Step{Archive: j.nameOf(a), Snapshot: snapshot, TakenUnixNs: a.TakenAt.UnixNano(), SourceCell: a.Origin.Cell,
		SourceSnapshot: uint64(max(a.Rank(), 0)), SourceFamily: a.Origin.Family, SourceEveryNs: int64(a.Every)}
}

// stepFromProto converts the leader's record of a step, which may be nil.
func stepFromProto(s *pb.Step) follow.Step {
	if s == nil {
		return follow.Step{}
	}
	volume, stored, _ := strings.Cut(s.Archive, "@")
	n, _ := layout.ParseVolumeName(volume) // A job has written it.
	return follow.Step{Snapshot: s.Snapshot, Dir: n.Volume, Stored: stored, Cell: s.SourceCell, Family: s.SourceFamily,
		Rank: int64(s.SourceSnapshot), TakenAt: time.Unix(0, s.TakenUnixNs)}
}
