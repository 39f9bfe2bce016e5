package standby

import (
	"context"

	"strake/internal/errs"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/proto/filespb"
)

// This file holds the protocol between the leader and a replica's name server. Unlike a volume, a file
// system cannot be rolled back, so its next name server reverts the index to the newest step, that is, to
// the snapshot of the newest archive that was fully applied.

// requestReset asks that a file system's name server be replaced by one that drops the unfinished steps.
func (r replica) requestReset(tx *consensus.Tx, index *state.Volume) {
	if r.ResetFrom == 0 {
		r.ResetFrom = index.Epoch + 1
		replicas.Put(tx, r.key(), r)
	}
}

// Describe marks a file system that is a replica.
func Describe(view *state.View, index *state.Volume, fs *filespb.FileSystem) {
	if r, ok := of(view, index); ok {
		fs.Standby, fs.Restoring, fs.StandbyStep = true, true, r.Newest.Snapshot
	}
}

// Reset handles the report of the name server that holds an index. It returns the snapshot to which the
// name server must revert the index, or "". It fails with LeaseLost if the name server must be replaced.
func Reset(ctx context.Context, store *consensus.Store, view *state.View, index *state.Volume, isSetBack bool) (snapshot string, _ error) {
	r, _ := of(view, index)
	switch {
	case r.ResetFrom == 0:
		return "", nil
	case index.Epoch < r.ResetFrom:
		return "", errs.New(errs.LeaseLost, "", "a step of the standby was interrupted, and the next name server drops it")
	case r.Newest.exists() && !isSetBack:
		return r.Newest.Snapshot, nil
	}
	return "", store.Update(ctx, 0, func(tx *consensus.Tx) error {
		if now, ok := of(tx.View, index); ok && now.ResetFrom == r.ResetFrom {
			now.Base, now.Unfinished, now.ResetFrom = now.Newest, nil, 0
			replicas.Put(tx, now.key(), now)
		}
		return nil
	})
}
