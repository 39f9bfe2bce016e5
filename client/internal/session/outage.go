package session

import (
	"context"
	"fmt"
	"time"

	"strake/internal/errs"
)

const (
	// outagePause keeps an attempt that fails at once from spinning.
	outagePause = 200 * time.Millisecond
	// deadlineMargin distinguishes a server's timeout from the caller's. A read that is predicted to
	// miss the caller's deadline fails early, and is not repeated.
	deadlineMargin = time.Second
)

// RideOut calls attempt. With Config.WaitForServers, it retries for as long as attempt fails because
// servers are unreachable, and reports the call as blocked. The operation is `verb name`.
func (s *Session) RideOut(ctx context.Context, verb, name string, attempt func() error) error {
	try := func() error {
		err := attempt()
		if refused := s.refusal.final.Load(); refused != nil && s.outage(ctx, err) {
			return errs.Wrap(*refused, "%s %s", verb, name)
		}
		return err
	}
	if !s.WaitForServers {
		return try()
	}
	began := s.RT.Now()
	err := try()
	if !s.outage(ctx, err) {
		return err
	}
	id := s.waits.begin()
	defer s.waits.end(id)
	for {
		s.waits.set(id, wait{verb + " " + name, began, err.Error()})
		if s.RT.Sleep(ctx, outagePause) != nil {
			break
		}
		next := try()
		if !s.outage(ctx, next) && (next == nil || ctx.Err() == nil && errs.KindOf(next) != errs.Deadline) {
			return next
		}
		if errs.KindOf(next) != errs.Deadline && errs.KindOf(next) != errs.Canceled { // else keep the earlier error
			err = next
		}
	}
	return errs.As(fmt.Errorf("%w: %w", ctx.Err(), err), errs.KindOf(ctx.Err()), "")
}

// outage reports whether err is transient, so that a retry can succeed when servers come back.
func (s *Session) outage(ctx context.Context, err error) bool {
	if err == nil || s.ctx.Err() != nil {
		return false
	}
	switch errs.KindOf(err) {
	case errs.Unavailable, errs.Frozen, errs.NotLeader, errs.Undecided:
		return true
	case errs.Deadline:
		deadline, bounded := ctx.Deadline()
		return !bounded || deadline.Sub(s.RT.Now()) > deadlineMargin
	}
	return false
}
