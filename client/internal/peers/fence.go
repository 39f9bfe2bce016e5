package peers

import (
	"context"
	"io"

	"google.golang.org/grpc/metadata"

	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
	"strake/proto/token"
)

// Fence sends a fence request over a server's control connection. It passes each reply to
// each, until that returns an error.
func (s *Peers) Fence(ctx context.Context, server layout.ServerID, request *pb.FenceRequest, each func(*pb.FenceReply) error) error {
	err := s.fence(ctx, server, request, each)
	if errs.KindOf(err) != errs.Unauthenticated || s.Session.Tokens == nil || len(request.Shards) == 0 {
		return err
	}
	// The client learns that a server requires tokens only when the server refuses the request. The refusal
	// comes before any reply.
	return s.withToken(ctx, layout.SegmentID(request.Shards[0].Segment), layout.Epoch(request.Epoch), func(tok *session.Token) error {
		return s.fence(metadata.AppendToOutgoingContext(ctx, token.MetadataKey, string(tok.Hello.Token)), server, request, each)
	})
}

func (s *Peers) fence(ctx context.Context, server layout.ServerID, request *pb.FenceRequest, each func(*pb.FenceReply) error) error {
	address, ok := s.Session.Places.Address(server)
	if !ok {
		return errs.New(errs.Unavailable, "", "no address known for server %d", server)
	}
	conn, err := s.Session.Conn.Pool().Get(address.Control)
	if err != nil {
		return err
	}
	stream, err := pb.NewChunkClient(conn).Fence(ctx, request)
	for err == nil {
		var reply *pb.FenceReply
		if reply, err = stream.Recv(); err == io.EOF {
			return nil
		} else if err == nil {
			if err := each(reply); err != nil {
				return err
			}
		}
	}
	return pb.FromStatus(err)
}
