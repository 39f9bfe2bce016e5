package upgrade

import (
	"context"
	"fmt"
	"time"

	"strake/internal/version"
	"strake/meta/consensus"
	"strake/meta/eventlog"
	"strake/meta/fleet"
	"strake/meta/state"
)

// raiseRetry is the delay between two attempts to raise an older cell to the base level.
const raiseRetry = 100 * time.Millisecond

// Service runs on the metadata leader. It is safe for concurrent use.
type Service struct {
	Store    *consensus.Store
	Alive    *fleet.Liveness
	EventLog *eventlog.Log

	// Prepare stores the records that the newest level relies on. It runs before the cell is finalized, and may be repeated.
	Prepare func(context.Context) error
	// ToDo lists what the administrator has to do once the cell is finalized.
	ToDo func(*state.View) []string

	Clients Clients
}

func levelOf(view *state.View) version.Level { return version.Level(view.Version()) }

// RaiseToBase raises a cell of an early release to version.Base (invariant I3 in doc.go). It retries until
// that has succeeded, and returns an error only if ctx ends.
func (s *Service) RaiseToBase(ctx context.Context) error {
	for levelOf(s.Store.View()) < version.Base {
		err := s.raise(ctx, version.Base)
		if err == nil {
			return nil
		}
		s.Store.Log.Debug("cannot raise the format level", "err", err)
		if err := s.Store.Runtime.Sleep(ctx, raiseRetry); err != nil {
			return err
		}
	}
	return nil
}

// raise raises the format level, and records an event.
func (s *Service) raise(ctx context.Context, level version.Level) error {
	if err := s.Store.Raise(ctx, level); err != nil {
		return err
	}
	s.EventLog.Add("format-level-raised", rollbackText(level))
	return nil
}

func rollbackText(level version.Level) string {
	return fmt.Sprintf("the cell now needs format level %d, so its servers can no longer be rolled back to a release before %s", level, level.OldestRelease())
}
