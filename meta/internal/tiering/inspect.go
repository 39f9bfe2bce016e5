package tiering

import (
	"context"
	"time"

	"strake/internal/errs"
	"strake/meta/state"
	"strake/proto/pb"
)

// inspectTimeout is shorter than the time that a client gives one attempt of a call.
const inspectTimeout = 8 * time.Second

// GetPolicyStore implements pb.ArchivesServer.
func (c *Controller) GetPolicyStore(ctx context.Context, r *pb.SetPolicyRequest) (*pb.RunArchiveJobReply, error) {
	p := c.policyIn(r.GetPolicy())
	if err := p.check(); err != nil {
		return nil, err
	}
	view, err := c.store.Read(ctx)
	if err == nil && !p.isPattern() {
		_, err = view.Resolve(p.ref())
	}
	if err != nil || p.URL == "" {
		return &pb.RunArchiveJobReply{}, err
	}
	reply, err := c.inspect(ctx, view, p)
	if err != nil {
		reply = &pb.RunArchiveJobReply{Failure: &pb.ErrorDetail{Kind: uint32(errs.KindOf(err)), Message: err.Error(), Hint: errs.HintOf(err)}}
	}
	return reply, nil
}

func (c *Controller) inspect(ctx context.Context, view *state.View, p policy) (*pb.RunArchiveJobReply, error) {
	ctx, cancel := c.rt.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	for _, s := range view.Servers() {
		if s.Up && c.leader.Alive.Up(s.ID) {
			reply, err := c.call(ctx, s.ID, &pb.RunArchiveJobRequest{Inspect: c.policyOut(p)})
			if err != nil && ctx.Err() != nil {
				err = errs.New(errs.Deadline, "", "chunk server %d has not listed it within %v", s.ID, inspectTimeout)
			}
			return reply, err
		}
	}
	return nil, errs.New(errs.Unavailable, "", "no chunk server is up")
}
