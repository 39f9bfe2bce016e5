package archivejobs

import (
	"context"
	"time"

	"strake/internal/errs"
	"strake/meta/standby"
	"strake/meta/state"
	"strake/proto/pb"
)

// inspectTimeout is shorter than the time that a client gives one attempt of a call.
const inspectTimeout = 8 * time.Second

// GetPolicyStore implements pb.ArchivesServer.
func (c *Controller) GetPolicyStore(ctx context.Context, r *pb.SetPolicyRequest) (*pb.RunArchiveJobReply, error) {
	set := &setRequest{policy: c.policyIn(r.GetPolicy()), adopt: r.GetPolicy().GetAdopt()}
	if err := set.check(); err != nil {
		return nil, err
	}
	view, err := c.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	if err := standby.CheckStore(view, set.URL, set.Endpoint); err != nil {
		return nil, err
	}
	set.before = patternsOf(view)
	var h history
	if set.isPattern() {
		h = set.historyOfPattern(view)
	} else if v, err := view.Resolve(set.ref()); err == nil {
		h = set.historyOf(view, &v)
	} else {
		return nil, err
	}
	reply, inspected := &pb.RunArchiveJobReply{}, c.withHistory(view, set.policy, h)
	if set.URL != "" {
		reply, err = c.inspect(ctx, view, inspected)
	}
	if err != nil {
		reply = &pb.RunArchiveJobReply{Failure: &pb.ErrorDetail{Kind: uint32(errs.KindOf(err)), Message: err.Error(), Hint: errs.HintOf(err)}}
	}
	reply.Inspected = inspected
	return reply, nil
}

func (c *Controller) inspect(ctx context.Context, view *state.View, p *pb.Policy) (*pb.RunArchiveJobReply, error) {
	ctx, cancel := c.rt.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	c.mu.Lock()
	servers := c.serversFor(view, c.policyIn(p).access())
	c.mu.Unlock()
	if len(servers) == 0 {
		return nil, errs.New(errs.Unavailable, "", "no chunk server is up")
	}
	reply, err := c.call(ctx, servers[0], &pb.RunArchiveJobRequest{Inspect: p})
	if err != nil && ctx.Err() != nil {
		err = errs.New(errs.Deadline, "", "chunk server %d has not listed it within %v", servers[0], inspectTimeout)
	}
	return reply, err
}
