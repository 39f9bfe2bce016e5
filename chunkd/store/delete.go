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

// Delete forgets a shard for ever: a synced tombstone in place of all its
// records, then the file is unlinked and the folder synced. It needs no space of
// clients. A repeat succeeds. NotHere: never created here; it leaves a tombstone
// all the same, because the call that creates it may still be on its way, and
// nobody would delete what it makes. StaleGeneration: another generation is here.
func (s *Store) Delete(ref frame.ShardRef) error {
	if err := s.delete(ref); err != nil {
		return device.Wrap(err, "delete shard %v", ref.ShardKey)
	}
	return nil
}

// Discard removes a shard that no placement ever named: one that a rebuild made
// and that came to nothing. It leaves no tombstone, since the same rebuild may be
// begun again. A repeat succeeds.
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

// forbid deals with a shard that is not here, for the reason why: it never comes.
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

// bury takes the shard's records away, for a tombstone where one is wanted.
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

// forget drops what memory holds of a deleted shard.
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

// unlink removes a data file. Should it fail, the next Open removes it: the
// tombstone stands.
func (s *Store) unlink(name datafile.Name) error {
	var last *datafile.File
	if s.opts.Yield.Asked() {
		last, _ = s.files.Acquire(name) // without one the file goes at once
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

// Removed files are freed by shrinkStep bytes each shrinkPause, about 400 MiB a second. Up
// to maxShrinking wait for that; others go at once.
const (
	shrinkStep   = 512 << 10
	shrinkPause  = time.Millisecond
	maxShrinking = 16
)

// shrinkLater hands a removed file that nobody else uses to the shrinker.
func (s *Store) shrinkLater(file *datafile.File) {
	s.files.Retain(file)
	select {
	case s.removed <- file:
	default:
		s.files.Release(file)
	}
}

// shrinker frees removed files in steps, for as long as somebody waits for short answers.
// The kernel keeps its processor for a millisecond for every few MiB of pages that it frees,
// and many shards go at the same moment. What is left of a file goes when it is closed.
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
