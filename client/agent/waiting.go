package agent

import (
	"cmp"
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
)

const (
	// A Conn with a logger reports a request after firstWaitLog, and then every waitLogInterval.
	firstWaitLog    = 10 * time.Second
	waitLogInterval = time.Minute
	// replyGrace is how long after a deadline the agent may take to report it.
	replyGrace = 250 * time.Millisecond
	// askTimeout bounds the call that asks the agent what a request is waiting for.
	askTimeout = 2 * time.Second
)

type waitingResult struct {
	Reason string `json:"reason"`
}

// explainWait says why requests on a volume are blocked. It sees only the caller's tenant.
func explainWait(_ context.Context, c *session, p nameParams) (waitingResult, error) {
	list := c.cell.Blocked()
	if i := slices.IndexFunc(list, func(w client.Waiting) bool { return p.Name != "" && strings.HasSuffix(w.Op, p.Name) }); i >= 0 {
		return waitingResult{list[i].Reason}, nil
	}
	if i := slices.IndexFunc(list, func(w client.Waiting) bool { return w.For >= time.Second }); i >= 0 {
		return waitingResult{list[i].Op + ": " + list[i].Reason}, nil
	}
	return waitingResult{"the cell's servers have not answered the agent yet; `strake status` shows their state"}, nil
}

// asTimeout reports a request that waited for servers until its deadline as timed out.
func asTimeout(ctx context.Context, err error) error {
	if deadline, _ := ctx.Deadline(); errs.KindOf(err) == errs.Unavailable && !time.Now().Before(deadline) {
		return errs.As(err, errs.Deadline, "timed out")
	}
	return err
}

// logWhileWaiting logs what the caller is waiting for, until it calls stop.
func logWhileWaiting(ctx context.Context, o Options, name string) (stop func()) {
	if o.Logger == nil {
		return func() {}
	}
	began := time.Now()
	ctx, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(firstWaitLog, func() {
		for ctx.Err() == nil {
			if reason := queryWaitReason(ctx, o, name); ctx.Err() == nil {
				o.Logger.Warn("waiting", "dur", time.Since(began).Round(time.Second), "err", reason)
			}
			select {
			case <-ctx.Done():
			case <-time.After(waitLogInterval):
			}
		}
	})
	return func() {
		timer.Stop()
		cancel()
	}
}

// queryWaitReason asks the agent what a request is waiting for. It uses a new connection, since the caller's is blocked.
func queryWaitReason(ctx context.Context, o Options, name string) string {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	o.Logger = nil
	var result waitingResult
	conn, err := Dial(ctx, o)
	if err == nil {
		defer conn.Close()
		err = conn.Call(ctx, "waiting", nameParams{name}, &result)
	}
	switch {
	case errors.Is(err, errs.InvalidArgument): // an older agent
		return "the agent has not finished the request; its log may say why"
	case err != nil:
		return "the agent does not answer: " + err.Error()
	}
	return cmp.Or(result.Reason, "the agent gave no reason")
}

// doExcludingLimit is like Conn.Do, for a request whose timeout must not count the time spent waiting for
// the volume's rate limit. ctx must come from package iotimeout. Only the agent knows when a request waits
// for that limit, so this function pauses the timeout of ctx, and has the agent enforce it. To detect a
// hung agent meanwhile, it probes the agent over new connections, and fails the request if a probe times
// out.
func (s *Shared) doExcludingLimit(ctx context.Context, conn *Conn, r wire.Request, body []byte) (result []byte, err error) {
	resume := iotimeout.Pause(ctx)
	defer func() { resume(errors.Is(err, errs.Deadline)) }()
	deadline, _ := ctx.Deadline()
	interval := max(time.Until(deadline)/2, replyGrace)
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
		} else if errors.Is(err, errDisconnected) && errors.Is(err, errs.Deadline) {
			return err
		}
		if err := task.Real.Sleep(ctx, interval); err != nil {
			return err
		}
	}
}
