package jobs

import (
	"context"

	"strake/client"
	"strake/client/archive"
	"strake/proto/pb"
)

// Server is a chunk server's Recoverer that also implements pb.ArchiveJobsServer.
type Server struct {
	*client.Janitor
	pb.UnimplementedArchiveJobsServer
}

// RunArchiveJob implements pb.ArchiveJobsServer. It takes the policy from the metadata service,
// so that a caller cannot choose a file or an endpoint.
func (s Server) RunArchiveJob(ctx context.Context, r *pb.RunArchiveJobRequest) (*pb.RunArchiveJobReply, error) {
	cell, err := s.Dial(ctx, "archiving")
	if err != nil {
		return nil, err
	}
	defer cell.Close()
	reply := &pb.RunArchiveJobReply{}
	policy, err := cell.Policy(ctx, r.GetPolicy())
	if err == nil {
		err = run(ctx, cell, policy, r.GetStage(), reply)
	}
	if err != nil {
		reply.Failure = &pb.ErrorDetail{Kind: uint32(client.KindOf(err)), Message: err.Error(), Hint: client.HintOf(err)}
	}
	return reply, nil
}

func run(ctx context.Context, cell *client.Cell, policy client.Policy, tag string, reply *pb.RunArchiveJobReply) (err error) {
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
