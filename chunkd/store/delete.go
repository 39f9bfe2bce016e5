package store

import (
	"errors"
	"io/fs"
	"time"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/datafile"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/errs"
	"strake/proto/frame"
)

// Delete removes a shard permanently. It replaces the shard's records with a synced tombstone, then unlinks
// the file and syncs the directory. It works when there is no space for client data. A retry succeeds.
//
// If the shard was never created here, Delete returns NotHere but still writes the tombstone: a Create may be
// in flight, and would leave an orphan. If another generation is here, it returns StaleGeneration.
func (s *Store) Delete(ref frame.ShardRef) error {
	if err := s.delete(ref); err != nil {
		return device.Wrap(err, "delete shard %v", ref.ShardKey)
	}
	return nil
}

// Discard removes the shard of a failed rebuild, which no placement has ever named. It leaves no
// tombstone, because the rebuild may be retried with the same generation. Discard is idempotent.
func (s *Store) Discard(ref frame.ShardRef) error {
	err := s.remove(ref, false)
	if errs.KindOf(err) == errs.NotHere {
		return nil
	}
	return device.Wrap(err, "discard shard %v", ref.ShardKey)
}

func (s *Store) delete(ref frame.ShardRef) error { return s.remove(ref, true) }

func (s *Store) remove(ref frame.ShardRef, tombstone bool) error {
	if err := s.dev.Err(); err != nil {
		return err
	}
	sh, err := s.table.Pin(ref)
	if err != nil && !tombstone {
		return err
	}
	if err != nil {
		return s.deleteAbsent(ref, err)
	}
	defer s.table.Unpin(sh)
	if err := sh.EnterExclusive(func() error { return nil }); err != nil {
		return nil // deleted meanwhile
	}
	defer s.wakeMover()
	defer sh.LeaveExclusive()
	if err := s.deleteRecords(ref, tombstone); err != nil {
		return err
	}
	s.forget(sh)
	return s.unlink(datafile.Name{Key: ref.ShardKey, Generation: ref.Generation})
}

// deleteAbsent writes a tombstone for a shard that was not found, so that it cannot be created later. It
// then returns why, the lookup's error. If a tombstone already covers ref, it returns nil.
func (s *Store) deleteAbsent(ref frame.ShardRef, why error) error {
	lock := s.creatingLock(ref.ShardKey)
	lock.Lock()
	defer lock.Unlock()
	if g, ok, err := s.tombstone(ref.ShardKey); err != nil || ok && g >= ref.Generation {
		return err
	}
	switch _, _, err := s.table.Find(ref); {
	case err == nil: // created meanwhile
		return errs.New(errs.Busy, "", "shard %v was just created", ref.ShardKey).WithHint("delete it again")
	case errs.KindOf(err) != errs.NotHere:
		return err
	}
	if err := s.deleteRecords(ref, true); err != nil {
		return err
	}
	return why
}

// deleteRecords durably deletes a shard's records, and writes a tombstone if requested.
func (s *Store) deleteRecords(ref frame.ShardRef, tombstone bool) (err error) {
	k := ref.ShardKey
	b := s.index.NewBatch()
	if tombstone {
		err = b.Set(format.AppendShardKey(nil, format.KindTombstone, k), format.AppendTombstone(nil, ref.Generation), nil)
	}
	err = errors.Join(err,
		b.Delete(format.AppendShardKey(nil, format.KindShard, k), nil),
		b.DeleteRange(format.AppendShardKey(nil, format.KindStripe, k), format.AppendKeysEnd(nil, format.KindStripe, k), nil),
		b.DeleteRange(format.AppendShardKey(nil, format.KindDoubt, k), format.AppendKeysEnd(nil, format.KindDoubt, k), nil))
	if err != nil {
		return err
	}
	return s.commit(b)
}

// forget drops the in-memory state of a deleted shard.
func (s *Store) forget(sh *shardtable.Shard) {
	sh.Mu.Lock()
	defer sh.Mu.Unlock()
	sh.Gone = true
	sh.Drop(func(e *shardtable.Entry) bool {
		s.releaseRecord(e)
		return true
	})
	if sh.Dirty != nil {
		s.files.Release(sh.Dirty)
		sh.Dirty = nil
	}
	s.table.Remove(sh.Slot)
}

// unlink removes a data file whose records were deleted. If that fails, the next Open removes it.
func (s *Store) unlink(name datafile.Name) error {
	var last *datafile.File
	if s.opts.Yield.Asked() {
		last, _ = s.files.Acquire(name) // without a handle, Remove frees the whole file at once
	}
	if last != nil {
		defer s.files.Release(last)
	}
	users := s.files.Forget(name)
	if err := s.data.Remove(name.Path()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if last != nil && users == 1 {
		s.shrinkLater(last)
	}
	return s.data.SyncDir(device.ShardDir)
}

// The shrinker frees shrinkStep bytes of a removed file every shrinkPause, about 400 MiB/s. Up to
// maxShrinking files queue for it; any more are freed at once.
const (
	shrinkStep   = 512 << 10
	shrinkPause  = time.Millisecond
	maxShrinking = 16
)

// shrinkLater queues a removed file for the shrinker. The file must have no other users.
func (s *Store) shrinkLater(file *datafile.File) {
	s.files.Retain(file)
	select {
	case s.removed <- file:
	default:
		s.files.Release(file)
	}
}

// shrinker frees removed files in steps while latency-sensitive requests are being served. The
// kernel occupies a CPU for a millisecond per few MiB of pages that it frees, and many shards are
// deleted together. Closing a file frees the rest of it.
func (s *Store) shrinker() {
	for {
		select {
		case file := <-s.removed:
			s.shrink(file)
			s.files.Release(file)
		case <-s.stop:
			if len(s.removed) == 0 {
				return
			}
		}
	}
}

func (s *Store) shrink(file *datafile.File) {
	for size, err := file.Size(); err == nil && size > shrinkStep && s.opts.Yield.Asked(); {
		size -= shrinkStep
		err = file.Truncate(size)
		select {
		case <-s.stop:
			return
		case <-time.After(shrinkPause):
		}
	}
}
