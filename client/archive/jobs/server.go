package jobs

import (
	"context"
	"time"

	"strake/client"
	"strake/client/archive"
	"strake/proto/pb"
)

// Server is a chunk server's Recoverer that also implements pb.ArchiveJobsServer.
type Server struct {
	*client.Janitor
	pb.UnimplementedArchiveJobsServer
}

// RunArchiveJob implements pb.ArchiveJobsServer. A job that moves or deletes data takes its policy
// from the metadata service, so that the caller cannot choose a file or an endpoint for it.
func (s Server) RunArchiveJob(ctx context.Context, r *pb.RunArchiveJobRequest) (*pb.RunArchiveJobReply, error) {
	cell, err := s.Dial(ctx, "archiving")
	if err != nil {
		return nil, err
	}
	defer cell.Close()
	reply := &pb.RunArchiveJobReply{}
	if r.GetInspect() != nil {
		err = inspect(ctx, cell, r.GetInspect(), reply)
	} else {
		err = run(ctx, cell, r, reply)
	}
	if err != nil {
		reply.Failure = &pb.ErrorDetail{Kind: uint32(client.KindOf(err)), Message: err.Error(), Hint: client.HintOf(err)}
	}
	return reply, nil
}

func inspect(ctx context.Context, cell *client.Cell, p *pb.Policy, reply *pb.RunArchiveJobReply) error {
	policy := client.Policy{Volume: p.Tenant + "/" + p.Volume, Every: time.Duration(p.EveryNs), EvictAfter: time.Duration(p.EvictAfterNs),
		URL: p.Url, Endpoint: p.Endpoint, Region: p.Region, Profile: p.Profile, CredentialsFile: p.CredentialsFile, KeyFile: p.KeyFile,
		Keep: int(p.Keep), KeepArchives: int(p.KeepArchives), KeepHourly: int(p.KeepHourly), KeepDaily: int(p.KeepDaily), KeepWeekly: int(p.KeepWeekly),
		KeepMonthly: int(p.KeepMonthly), Tags: p.Tags, Checkpoints: p.Checkpoints}
	store, err := archive.OpenPolicy(policy)
	if err != nil {
		return err
	}
	defer store.Close()
	found := store.InspectPolicy(ctx, cell, policy)
	reply.Archives, reply.ArchivedUnix = uint64(found.Archives), uint64(max(found.ArchivedAt.Unix(), 0))
	reply.Expired = uint64(found.Expired)
	return found.Err
}

func run(ctx context.Context, cell *client.Cell, r *pb.RunArchiveJobRequest, reply *pb.RunArchiveJobReply) error {
	tag := r.GetStage()
	policy, err := cell.Policy(ctx, r.GetPolicy())
	if err != nil {
		return err
	}
	var store *archive.Store
	if policy.URL != "" || tag != "" || r.GetVerify() {
		if store, err = archive.OpenPolicy(policy); err != nil {
			return err
		}
		defer store.Close()
	}
	if tag != "" {
		return store.Stage(ctx, cell, tag, nil)
	}
	if r.GetVerify() {
		return store.VerifyPolicy(ctx, policy)
	}
	archived, err := archive.ApplyPolicy(ctx, cell, policy, store)
	reply.ArchivedUnix = uint64(max(archived.Unix(), 0))
	return err
}
