package consensus

import (
	"context"

	"strake/meta/state"
	"strake/meta/state/table"
)

// Tx is one change of tables. It is a table.Reader of the state before the change, and a
// table.Writer.
type Tx struct {
	*state.View
	table.Batch
	// Also, if set, is applied in the same log entry. If it is refused, no table changes.
	Also state.Command
}

// Update runs change on the current state and commits what it wrote. Updates are serializable:
// no table changes between the read and the commit. Volumes and snapshots may change, so a change
// that depends on them sets Tx.Also. Updates run one at a time, so change must not block.
//
// If a command with this id was already carried out, Update returns nil without calling
// change. Build the reply from the state afterwards. With id 0, change must be idempotent.
func (s *Store) Update(ctx context.Context, id state.CommandID, change func(*Tx) error) error {
	if err := s.Updating.Acquire(ctx); err != nil {
		return err
	}
	defer s.Updating.Release()
	view, err := s.Read(ctx)
	if err != nil {
		return err
	}
	cmd := state.UpdateTables{ID: id, Seen: view.RowsChanged()}
	if view.Remembers(id) {
		return s.Do(ctx, cmd) // a repeat, or a conflict with a command of another type
	}
	tx := &Tx{View: view}
	if err := change(tx); err != nil {
		return err
	}
	if cmd.Rows, cmd.Needs, err = tx.Changes(); err != nil {
		return err
	}
	if tx.Also != nil {
		cmd.Also, cmd.Needs = state.Encode(tx.Also), max(cmd.Needs, state.Since(tx.Also))
	} else if len(cmd.Rows) == 0 {
		return nil
	}
	return s.Do(ctx, cmd)
}
