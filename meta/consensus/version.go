package consensus

import (
	"context"
	"fmt"
	"strings"
	"time"

	"strake/internal/errs"
	"strake/internal/version"
	"strake/meta/state"
)

// founderWait is how long the first leader of a cell waits to learn the version of a member.
const founderWait = 5 * time.Second

// checkVersion refuses a command above the cell's format level, with an error of kind Version. A metadata
// server that does not support it could neither apply nor skip it, and would stop permanently.
func (s *Store) checkVersion(cmd state.Command) error {
	need := state.Since(cmd)
	if need <= max(uint32(version.Base), s.View().Version()) {
		return nil
	}
	return errs.New(errs.Version, fmt.Sprint("apply a command of version ", need), "the cell's upgrade is not finalized").
		WithHint("upgrade all servers, and then end the chance to roll them back: strake cell finalize")
}

// checkMembers returns an error unless every member answers that it supports a version.
func (s *Store) checkMembers(ctx context.Context, need uint32) error {
	older, unreachable := s.MembersBelow(ctx, need)
	switch {
	case len(older) > 0:
		return errs.New(errs.Version, "", "these metadata servers are older: %s", strings.Join(older, ", ")).
			WithHint("upgrade all metadata servers first, then retry")
	case len(unreachable) > 0:
		return errs.New(errs.Unavailable, "", "the version of these metadata servers is unknown, because they are unreachable: %s", strings.Join(unreachable, ", ")).
			WithHint("bring them back, or remove them from the cell: strake meta rm")
	}
	return nil
}

// Raise raises the state to a format level, and changes nothing else. Above version.Base, every member
// must confirm that it supports the level. Errors: Version if a member is older, Unavailable if one does not answer.
func (s *Store) Raise(ctx context.Context, level version.Level) error {
	if level > version.Base {
		if err := s.checkMembers(ctx, uint32(level)); err != nil {
			return err
		}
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
		err := s.checkMembers(ctx, state.Version)
		if err == nil {
			return state.Version
		}
		if errs.KindOf(err) == errs.Version || s.Runtime.Sleep(ctx, formRetry) != nil {
			s.Log.Warn("the new cell is not finalized", "err", err)
			return 0
		}
	}
}
