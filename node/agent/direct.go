package agent

import (
	"context"
	"errors"
	"fmt"

	"strake/client"
	"strake/internal/errs"
)

// OpenDirect opens the same snapshot without the agent, which saves a copy and two wakeups for each read.
// cfg has the caller's own credentials; its addresses are replaced by the agent's. The caller closes the cell.
//
// Errors: ErrConflict if the agent caches or counts reads, or if the name resolves to different data for
// the caller, and those of client.Dial and Cell.Open.
func (s *Shared) OpenDirect(ctx context.Context, cfg client.Config) (*client.Cell, *client.Volume, error) {
	op := "open " + s.open.Name + " without the agent"
	if !s.agent.Optional {
		return nil, nil, errs.New(errs.Conflict, op, "the agent has a cache or exports metrics")
	}
	cfg.Addresses, cfg.Job = s.agent.Cell, s.options.Job
	cell, err := client.Dial(ctx, cfg)
	if err != nil {
		return nil, nil, errs.Wrap(err, "%s", op)
	}
	vol, err := cell.Open(ctx, s.open.Name, client.OpenOptions{Class: s.options.Class})
	if err == nil && idOf(cell, vol) != s.open.ExpectID {
		err = errs.New(errs.Conflict, "", "the name resolves to different data for this user than for the agent")
	}
	if err != nil {
		return nil, nil, errs.Wrap(errors.Join(err, cell.Close()), "%s", op)
	}
	return cell, vol, nil
}

// idOf returns the ID of a handle. A snapshot's ID includes its last write, so two snapshots have the
// same ID only if they have the same content.
func idOf(cell *client.Cell, vol *client.Volume) string {
	at := vol.Position()
	if isSnapshot(vol.Name()) {
		return fmt.Sprintf("%s-%d-%d-%d", cell.ID(), at.Volume, at.Seq, vol.Size())
	}
	return fmt.Sprintf("%s-%d", cell.ID(), at.Volume)
}
