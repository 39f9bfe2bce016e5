package standby

import (
	"context"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/pb"
)

const (
	// maxCachedBytes bounds the total size of the caches. For each name in a store, the leader caches the
	// summaries of the archive manifests that jobs have read. A job that gets no cache reads all manifests
	// of its name.
	maxCachedBytes = 256 << 20
	maxNotices     = 8 // for each name
)

// ReportBacklog implements pb.StandbysServer.
func (s *Service) ReportBacklog(ctx context.Context, report *pb.BacklogReport) (*pb.StandbyReply, error) {
	return &pb.StandbyReply{}, s.asJob(ctx, pb.StandbyJobOf(ctx), func(_ *state.View, job Job) error {
		if job.Lists || len(report.Cache) > pb.MaxCacheBytes || max(len(report.Volume.GetNewer()), len(report.Run.GetNewer())) > maxText {
			return errs.New(errs.InvalidArgument, "", "the report is malformed")
		}
		kept := &pb.BacklogReport{Volume: report.Volume, Run: report.Run}
		for _, text := range report.Notices[:min(len(report.Notices), maxNotices)] {
			kept.Notices = append(kept.Notices, bounded(text))
		}
		if more := len(report.Notices) - maxNotices; more > 0 {
			kept.Notices = append(kept.Notices, "it has "+layout.CountText(more, "more notice", "more notices"))
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		o := s.outcomeOf(job.name)
		o.report, o.examined = kept, job.offer
		if len(report.Cache) > 0 && s.cachedBytes()-len(o.cache)+len(report.Cache) <= maxCachedBytes {
			o.cache = report.Cache
		}
		return nil
	})
}

// cachedBytes returns the size of all caches. The caller holds mu.
func (s *Service) cachedBytes() (total int) {
	for _, o := range s.outcomes {
		total += len(o.cache)
	}
	return total
}

func (s *Service) cacheOf(n layout.VolumeName) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.outcomeOf(n).cache
}

// backlogOf returns the archives that a replica is known not to have copied yet. The last listing supplies
// the archives that no job has examined, and the replica's row supplies an unfinished step (an archive that
// is being applied) even after a change of leader.
func backlogOf(view *state.View, r replica, o *outcome, listed offer) *pb.Backlog {
	reported := o.report.GetVolume()
	if r.isRun() || r.Kind == "" && reported.GetNewer() == "" {
		reported = o.report.GetRun()
	}
	b := withoutArrived(reported, r.Newest.message())
	if wasExamined := o.examined != (offer{}) && o.examined == listed; wasExamined {
		return b
	}
	for _, s := range r.Unfinished {
		if s.message().IsAfter(r.Newest.message()) && s.TakenUnixNano > b.NewerTakenUnixNs {
			b.Newer, b.NewerTakenUnixNs = s.Archive, s.TakenUnixNano
		}
	}
	name := r.name().String() + "@" + listed.newest
	_, absent := view.FindSnapshot(state.VolumeRef{Tenant: r.Tenant, Name: r.Name}, listed.newest)
	if listed.newest != "" && listed.newest != o.examined.newest && absent != nil && name != r.Newest.Archive {
		b.Newer = name
	}
	return b
}

// withoutArrived returns a copy of b, which may be nil. The copy omits the newer archive if that archive
// has since become the newest step.
func withoutArrived(b *pb.Backlog, newest *pb.Step) *pb.Backlog {
	if b.GetNewer() == newest.GetArchive() && b.GetNewerTakenUnixNs() <= newest.GetTakenUnixNs() {
		return &pb.Backlog{Older: b.GetOlder()}
	}
	return &pb.Backlog{Newer: b.GetNewer(), NewerTakenUnixNs: b.GetNewerTakenUnixNs(), Older: b.GetOlder()}
}
