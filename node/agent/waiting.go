package agent

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/iotimeout"
	"strake/internal/task"
	wire "strake/proto/agent"
	"strake/proto/agent/agentclient"
)

// explainWait says why requests on a volume are blocked. It sees only the caller's tenant.
func explainWait(_ context.Context, c *session, p nameParams) (agentclient.WaitReason, error) {
	list := c.cell.Blocked()
	if i := slices.IndexFunc(list, func(w client.Waiting) bool { return p.Name != "" && strings.HasSuffix(w.Op, p.Name) }); i >= 0 {
		return agentclient.WaitReason{Reason: list[i].Reason}, nil
	}
	if i := slices.IndexFunc(list, func(w client.Waiting) bool { return w.For >= time.Second }); i >= 0 {
		return agentclient.WaitReason{Reason: list[i].Op + ": " + list[i].Reason}, nil
	}
	return agentclient.WaitReason{Reason: "the cell's servers have not answered the agent yet; `strake status` shows their state"}, nil
}

// asTimeout reports a request that waited for servers until its deadline as timed out.
func asTimeout(ctx context.Context, err error) error {
	if deadline, _ := ctx.Deadline(); errs.KindOf(err) == errs.Unavailable && !time.Now().Before(deadline) {
		return errs.As(err, errs.Deadline, "timed out")
	}
	return err
}

// doExcludingLimit is like Conn.Do, for a request whose timeout must not count the time spent waiting for
// the volume's rate limit. ctx must come from package iotimeout. Only the agent knows when a request waits
// for that limit, so this function pauses the timeout of ctx, and has the agent enforce it. To detect a
// hung agent meanwhile, it probes the agent over new connections, and fails the request if a probe times
// out.
func (s *Shared) doExcludingLimit(ctx context.Context, conn *agentclient.Conn, r wire.Request, body []byte) (result []byte, err error) {
	resume := iotimeout.Pause(ctx)
	defer func() { resume(errors.Is(err, errs.Deadline)) }()
	deadline, _ := ctx.Deadline()
	interval := max(time.Until(deadline)/2, agentclient.ReplyGrace)
	requestCtx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	probeCtx, stopProbing := context.WithCancel(context.Background()) // not derived from ctx, whose timeout is paused
	defer stopProbing()
	defer time.AfterFunc(interval, func() { stop(s.waitUntilUnresponsive(probeCtx, interval)) }).Stop()
	r.Flags |= wire.ExcludeLimit
	_, result, err = conn.Do(requestCtx, r, body)
	if ctx.Err() == nil && requestCtx.Err() != nil {
		return nil, context.Cause(requestCtx) // even after a reply, because the connection may be closed
	}
	return result, err
}

// waitUntilUnresponsive sends the agent a hello every interval. It returns when the agent fails to answer within the
// interval, or when ctx ends.
func (s *Shared) waitUntilUnresponsive(ctx context.Context, interval time.Duration) error {
	for {
		limited, cancel := context.WithTimeout(ctx, interval)
		conn, err := s.dial(limited)
		cancel()
		if err == nil {
			_ = conn.Close()
		} else if errors.Is(err, agentclient.ErrDisconnected) && errors.Is(err, errs.Deadline) {
			return err
		}
		if err := task.Real.Sleep(ctx, interval); err != nil {
			return err
		}
	}
}
