package consensus

import (
	"context"
	"fmt"
	"strings"
	"time"

	"strake/internal/errs"
	"strake/internal/formatlevel"
	"strake/meta/state"
)

// founderWait is how long the first leader of a cell waits to learn the version of a member.
const founderWait = 5 * time.Second

// CheckVersion refuses a command that some metadata server does not support: that server could neither
// apply nor skip it, and would stop permanently once it is committed. All members support the state's
// current version; for a newer command each member is asked. Errors: Version if a member is too old or the
// cell must be finalized first, Unavailable if one does not answer.
func (s *Store) CheckVersion(ctx context.Context, cmd state.Command) error {
	need := s.Since(cmd)
	if need <= state.FirstCounted || need <= s.View().Version() {
		return nil
	}
	op := "apply a command of version " + fmt.Sprint(need)
	if formatlevel.Level(need) > formatlevel.LastAutomatic {
		return errs.New(errs.Version, op, "the cell's upgrade is not finalized").
			WithHint("upgrade all servers, and then end the chance to roll them back: strake cell finalize")
	}
	return s.checkMembers(ctx, op, need)
}

// checkMembers returns an error unless every member answers that it supports a version.
func (s *Store) checkMembers(ctx context.Context, op string, need uint32) error {
	older, unreachable := s.MembersBelow(ctx, need)
	switch {
	case len(older) > 0:
		return errs.New(errs.Version, op, "these metadata servers are older: %s", strings.Join(older, ", ")).
			WithHint("upgrade all metadata servers first, then retry")
	case len(unreachable) > 0:
		return errs.New(errs.Unavailable, op, "the version of these metadata servers is unknown, because they are unreachable: %s", strings.Join(unreachable, ", ")).
			WithHint("bring them back, or remove them from the cell: strake meta rm")
	}
	return nil
}

// Knows reports whether every member is known to accept a command. It is for callers that can do without that command, and so does
// not wait long for a member that is down.
func (s *Store) Knows(ctx context.Context, cmd state.Command) bool {
	ctx, cancel := s.Runtime.WithTimeout(ctx, time.Second)
	defer cancel()
	return s.CheckVersion(ctx, cmd) == nil
}

// Raise raises the state to a format level, and changes nothing else. It fails like CheckVersion
// unless every member supports that level.
func (s *Store) Raise(ctx context.Context, level formatlevel.Level) error {
	if err := s.checkMembers(ctx, "", uint32(level)); err != nil {
		return err
	}
	if err := s.Updating.Acquire(ctx); err != nil {
		return err
	}
	defer s.Updating.Release()
	view, err := s.Read(ctx)
	if err != nil {
		return err
	}
	_, err = s.commit(ctx, state.UpdateTables{Seen: view.RowsChanged(), Needs: uint32(level)})
	return err
}

// firstVersion returns the version that a new cell starts with, which is the newest. If a member is
// older or stays unreachable it returns 0, so that the cell still forms and can be finalized later.
func (s *Store) firstVersion(ctx context.Context) uint32 {
	ctx, cancel := s.Runtime.WithTimeout(ctx, founderWait)
	defer cancel()
	for {
		err := s.checkMembers(ctx, "", state.Version)
		if err == nil {
			return state.Version
		}
		if errs.KindOf(err) == errs.Version || s.Runtime.Sleep(ctx, formRetry) != nil {
			s.Log.Warn("the new cell is not finalized", "err", err)
			return 0
		}
	}
}
