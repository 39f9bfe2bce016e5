package store

import (
	"errors"
	"io/fs"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/datafile"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
)

// Delete removes a shard permanently. It replaces the shard's records with a synced tombstone, and then frees the
// file, gradually if latency-sensitive requests are being served. It works even when there is no space for client
// data. A retry succeeds.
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
	stored := int64(s.table.Row(sh.Slot).Stored) * layout.BlockSize
	s.forget(sh)
	name := datafile.Name{Key: ref.ShardKey, Generation: ref.Generation}
	readers := s.files.Forget(name)
	// Only a tombstone prevents reuse of the file's name while the file is queued for removal.
	if tombstone && readers == 0 {
		if queued := s.deleted.Add(name.Path(), stored); queued {
			return nil
		}
	}
	return s.unlink(name)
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
	if err := s.data.Remove(name.Path()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return s.data.SyncDir(device.ShardDir)
}

// With less than 1/scarceDivisor of a device free, space matters more than latency.
const scarceDivisor = 8

// pacesDeletion reports whether latency-sensitive requests are being served, and the device does not need
// the space urgently.
func (s *Store) pacesDeletion() bool {
	if !s.opts.Yield.Asked() {
		return false
	}
	before := s.table.Account()
	disk, err := s.data.Usage()
	return err == nil && before.Free(disk.Free, s.table.Account()) > int64(disk.Total/scarceDivisor)
}
