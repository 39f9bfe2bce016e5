package jobs

import (
	"context"

	"strake/client/archive"
	"strake/client/janitor"
	"strake/proto/pb"
)

// Server is a chunk server's Recoverer that also implements pb.ArchiveJobsServer.
type Server struct {
	*janitor.Janitor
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
	return Runner{Open: archive.OpenPolicy}.Run(ctx, cell, r), nil
}
