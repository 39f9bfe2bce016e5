package checkpoint

import (
	"context"
	"errors"
	"time"

	"strake/client"
)

// MaxBuffered is how long a save may stay buffered. After that, Prune frees it.
const MaxBuffered = 24 * time.Hour

// State is how far a save has come.
type State string

// The states of a save.
const (
	Writing  State = "writing"  // it has not been committed
	Buffered State = "buffered" // it is committed, but some ranks' data is only on their nodes
	Durable  State = "durable"  // it is published
	Gone     State = "gone"     // it has failed, or was removed
)

// CommitBuffered commits a save whose ranks may not have written their volumes yet. Each
// rank that has data calls FinishRank after writing its volume, and the last of them publishes the save
// and prunes the run to keep checkpoints. Errors: those of Commit.
func (s *Save) CommitBuffered(ctx context.Context, rankBytes []int64, metadata []byte, keep int) (State, error) {
	m, op, err := s.newManifest(rankBytes, metadata)
	if err != nil {
		return "", err
	}
	m.Keep = keep
	if keep < 0 {
		return "", client.NewError(client.ErrInvalidArgument, op, "keep is %d", keep)
	}
	if err := s.store(ctx, &m, metadata, true); err != nil {
		return "", client.WrapError(err, "%s", op)
	}
	return Advance(ctx, s.cell, m.ID)
}

// RankFinished reports whether FinishRank has recorded a rank's data.
func RankFinished(ctx context.Context, cell *client.Cell, id string, rank int) (bool, error) {
	return exists(ctx, cell, rankVolume(id, rank)+dataSuffix)
}

// OpenRank opens the volume of a rank of a buffered save for writing. It creates the volume
// if necessary, and fences an earlier attempt. Errors: those of CreateRankVolume.
func OpenRank(ctx context.Context, cell *client.Cell, id string, rank int, size int64) (*client.Volume, error) {
	if _, err := CreateRankVolume(ctx, cell, id, rank, size); err != nil && !errors.Is(err, client.ErrExists) {
		return nil, err
	}
	return cell.Open(ctx, rankVolume(id, rank), client.OpenOptions{Write: true, Force: true, Class: Class})
}

// FinishRank records that a rank of a buffered save has written and closed its volume, and
// then calls Advance. It may be repeated.
func FinishRank(ctx context.Context, cell *client.Cell, id string, rank int) (State, error) {
	if _, err := cell.CreateSnapshots(ctx, rankVolume(id, rank)+dataSuffix); err != nil && !errors.Is(err, client.ErrExists) {
		return "", err
	}
	return Advance(ctx, cell, id)
}

// StateOf returns the state of a save. Error: ErrInvalidArgument.
func StateOf(ctx context.Context, cell *client.Cell, id string) (State, error) {
	if err := checkID("look up a checkpoint", id); err != nil {
		return "", err
	}
	// A save passes through its states in this order, so a concurrent transition cannot be missed between
	// two checks.
	v, err := cell.Volume(ctx, id)
	if err != nil {
		return Gone, ignoreNotFound(err)
	}
	buffered, err := exists(ctx, cell, id+bufferedSuffix)
	if err != nil {
		return "", err
	}
	switch published, err := isPublished(ctx, cell, id); {
	case published || err != nil:
		return Durable, err
	case buffered:
		return Buffered, nil
	case v.Holder != "" || v.Epoch == 0:
		return Writing, nil
	}
	return Gone, nil
}

// Advance publishes a buffered save if all its ranks have finished, and returns its state.
func Advance(ctx context.Context, cell *client.Cell, id string) (State, error) {
	state, err := StateOf(ctx, cell, id)
	if state != Buffered || err != nil {
		return state, err
	}
	if err := ignoreNotFound(publishBuffered(ctx, cell, id)); err != nil {
		return "", client.WrapError(err, "publish checkpoint %s", id)
	}
	return StateOf(ctx, cell, id)
}

// publishBuffered returns ErrNotFound if a rank has not finished, or the save was abandoned.
func publishBuffered(ctx context.Context, cell *client.Cell, id string) error {
	c, err := readManifest(ctx, cell, id+bufferedSuffix)
	if err != nil {
		return err
	}
	if err := c.Close(); err != nil {
		return err
	}
	if err := c.checkRanks(ctx, cell); err != nil {
		return err
	}
	if err := publish(ctx, cell, &c.Manifest); errors.Is(err, client.ErrExists) || errors.Is(err, errHeld) {
		return nil // another rank was faster, or the save is gone
	} else if err != nil {
		return err
	}
	// A removal may have found the save unpublished just now, and be freeing its data.
	if _, err := cell.Snapshot(ctx, id+bufferedSuffix); errors.Is(err, client.ErrNotFound) {
		return unpublish(ctx, cell, id)
	} else if err != nil {
		return err
	}
	_, _ = PruneWith(ctx, cell, c.Run, PruneOptions{Keep: c.Keep, After: id}) // the next save tries again
	return nil
}

// checkRanks returns ErrNotFound unless the cell has the data of every rank.
func (m *Manifest) checkRanks(ctx context.Context, cell *client.Cell) error {
	for _, rank := range m.Ranks {
		if rank.Bytes == 0 {
			continue
		}
		snapshot, err := cell.Snapshot(ctx, rank.Snapshot)
		if err == nil {
			err = checkSize(snapshot, rank.Bytes)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Abandon aborts a buffered save, unless it is already published. The next Prune frees it.
func Abandon(ctx context.Context, cell *client.Cell, id string) error {
	return ignoreNotFound(cell.RemoveSnapshot(ctx, id+bufferedSuffix))
}

// abandonIfOld aborts a save that has been buffered for longer than MaxBuffered.
func abandonIfOld(ctx context.Context, cell *client.Cell, id string) error {
	info, err := cell.Snapshot(ctx, id+bufferedSuffix)
	if err != nil || time.Since(info.CreatedAt) < MaxBuffered {
		return ignoreNotFound(err)
	}
	return Abandon(ctx, cell, id)
}
