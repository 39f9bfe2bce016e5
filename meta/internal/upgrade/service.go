package upgrade

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"strake/internal/formatlevel"
	"strake/internal/rpcnotice"
	"strake/meta/internal/consensus"
	"strake/meta/internal/eventlog"
	"strake/meta/internal/fleet"
	"strake/meta/state"
)

const (
	// protectEvery is how often the leader looks for records that need a higher level.
	protectEvery = 5 * time.Second
	// protectTimeout bounds how long an unresponsive member delays a call. Run tries again.
	protectTimeout = time.Second
	// firstNumbered is the level of release 0.3.0. Earlier releases have no number.
	firstNumbered formatlevel.Level = 10
)

// Service runs on the metadata leader. It is safe for concurrent use.
type Service struct {
	Store    *consensus.Store
	Alive    *fleet.Liveness
	EventLog *eventlog.Log
	// NeedsLastAutomatic reports whether the state has records that release 0.3.0 would not honor.
	// They carry no version, because their calls must succeed while a metadata server is old or down.
	NeedsLastAutomatic func(*state.View) bool

	// Prepare stores the records that the newest level relies on. It runs before the cell is finalized, and may be repeated.
	Prepare func(context.Context) error
	// ToDo lists what the administrator has to do once the cell is finalized.
	ToDo func(*state.View) []string

	Clients Clients

	announced atomic.Uint32 // the level of the latest event
}

func levelOf(view *state.View) formatlevel.Level { return formatlevel.Level(view.Version()) }

// needed returns the level that a release must support to honor the metadata.
func (s *Service) needed(view *state.View) formatlevel.Level {
	if levelOf(view) < formatlevel.LastAutomatic && s.NeedsLastAutomatic(view) {
		return formatlevel.LastAutomatic
	}
	return levelOf(view)
}

// Run periodically raises the format level if the state has records that release 0.3.0 would not honor, and
// AfterCall could not raise it (invariant I3 in doc.go). It returns when ctx ends, or when the level is so
// high that no record can need a higher one.
func (s *Service) Run(ctx context.Context) {
	for levelOf(s.Store.View()) < formatlevel.LastAutomatic && s.Store.Runtime.Sleep(ctx, protectEvery) == nil {
		s.protect(ctx)
	}
}

// protect tries once to raise the level to the one that is needed.
func (s *Service) protect(ctx context.Context) {
	view := s.Store.View()
	needed := s.needed(view)
	if needed == levelOf(view) {
		return
	}
	ctx, cancel := s.Store.Runtime.WithTimeout(ctx, protectTimeout)
	defer cancel()
	if s.Store.Raise(ctx, needed) == nil { // Until it succeeds, Report still rules the rollback out.
		s.announce(needed)
	}
}

// AfterCall raises the format level if a call has written records that need a higher one, and notifies the
// caller of a higher level (invariants I3 and I4 in doc.go). before is the state when the call began. Only
// administrative calls write records that need a higher level.
func (s *Service) AfterCall(ctx context.Context, before *state.View, administrative bool) {
	view := s.Store.View()
	switch {
	case levelOf(view) > levelOf(before):
		s.announce(levelOf(view))
	case !administrative || s.needed(view) <= s.needed(before):
		return
	}
	s.protect(ctx)
	rpcnotice.Send(ctx, rollbackText(s.needed(view)))
}

// announce records an event for a new level, unless a concurrent call has done so.
func (s *Service) announce(level formatlevel.Level) {
	if s.announced.Swap(uint32(level)) != uint32(level) {
		s.EventLog.Add("format-level-raised", rollbackText(level))
	}
}

func rollbackText(level formatlevel.Level) string {
	target := "a release before " + level.OldestRelease()
	if level < firstNumbered {
		target = "the first release"
	}
	return fmt.Sprintf("the cell now needs format level %d, so its servers can no longer be rolled back to %s", level, target)
}
