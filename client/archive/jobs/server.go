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
		err = run(ctx, cell, r.GetPolicy(), r.GetStage(), reply)
	}
	if err != nil {
		reply.Failure = &pb.ErrorDetail{Kind: uint32(client.KindOf(err)), Message: err.Error(), Hint: client.HintOf(err)}
	}
	return reply, nil
}

func inspect(ctx context.Context, cell *client.Cell, p *pb.Policy, reply *pb.RunArchiveJobReply) error {
	policy := client.Policy{Volume: p.Tenant + "/" + p.Volume, Every: time.Duration(p.EveryNs), EvictAfter: time.Duration(p.EvictAfterNs),
		URL: p.Url, Endpoint: p.Endpoint, Region: p.Region, Profile: p.Profile, CredentialsFile: p.CredentialsFile}
	store, err := archive.OpenPolicy(policy)
	if err != nil {
		return err
	}
	defer store.Close()
	found := store.InspectPolicy(ctx, cell, policy)
	reply.Archives, reply.ArchivedUnix = uint64(found.Archives), uint64(max(found.ArchivedAt.Unix(), 0))
	return found.Err
}

func run(ctx context.Context, cell *client.Cell, volume, tag string, reply *pb.RunArchiveJobReply) error {
	policy, err := cell.Policy(ctx, volume)
	if err != nil {
		return err
	}
	var store *archive.Store
	if policy.URL != "" || tag != "" {
		if store, err = archive.OpenPolicy(policy); err != nil {
			return err
		}
		defer store.Close()
	}
	if tag != "" {
		return store.Stage(ctx, cell, tag, nil)
	}
	archived, err := archive.ApplyPolicy(ctx, cell, policy, store)
	reply.ArchivedUnix = uint64(max(archived.Unix(), 0))
	return err
}
