package store

import (
	"github.com/cockroachdb/pebble/v2"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/datafile"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/layout"
)

// flushShard writes all of a shard's entries to its data file and syncs it. It then commits their
// records, and anything that the `more` callback adds, in one synced batch. The caller has exclusive access
// to the shard.
func (s *Store) flushShard(sh *shardtable.Shard, more func(b *pebble.Batch) error) error {
	file, err := s.files.Acquire(datafile.Name{Key: sh.Ref.ShardKey, Generation: sh.Ref.Generation})
	if err != nil {
		return err
	}
	defer s.files.Release(file)
	b := s.index.NewBatch()
	lost, err := s.flushEntries(sh, file, b)
	if err == nil {
		err = s.syncDirty(sh, file)
	}
	if err == nil {
		err = more(b)
	}
	if err != nil {
		_ = b.Close()
		return err
	}
	if err := s.commit(b); err != nil {
		return err
	}
	s.indexed(sh, func(*shardtable.Entry) bool { return true })
	s.discount(sh, lost)
	return nil
}

// flushEntries writes the units in memory or in the log to the data file, and adds all records to b.
func (s *Store) flushEntries(sh *shardtable.Shard, file *datafile.File, b *pebble.Batch) (lost []shardtable.Entry, err error) {
	w := datafile.NewRunWriter(file, s.opts.Queue, s.runBufs)
	for i := range sh.Entries { // exclusive access makes sh.Mu unnecessary
		e := &sh.Entries[i]
		header, payload := e.Large, []byte(nil)
		if header == nil {
			var damage error
			header, payload, damage = s.smallUnit(e)
			if damage != nil {
				lost = append(lost, *e)
				if err := s.putDoubt(sh, b, e, damage); err != nil {
					return nil, err
				}
				continue
			}
		}
		if err := w.Add(int64(e.Offset), payload); err != nil {
			return nil, err
		}
		if err := s.putEntry(b, sh.Ref.ShardKey, e, header, payload); err != nil {
			return nil, err
		}
	}
	return lost, w.Flush()
}

// syncDirty syncs the data file when there is anything to sync.
func (s *Store) syncDirty(sh *shardtable.Shard, file *datafile.File) error {
	if len(sh.Entries) == 0 && sh.Dirty == nil {
		return nil
	}
	var err error
	s.opts.Queue.Turn(0, func() { err = file.Sync() })
	if err != nil {
		return err
	}
	if sh.Dirty != nil {
		s.files.Release(sh.Dirty)
		sh.Dirty = nil
	}
	return nil
}

// loadShard reads a shard's record from the index.
func (s *Store) loadShard(key layout.ShardKey) (format.Shard, error) {
	v, ok, err := s.index.Get(format.AppendShardKey(nil, format.KindShard, key))
	if err != nil {
		return format.Shard{}, err
	}
	if !ok {
		return format.Shard{}, missingRecord(key)
	}
	return format.DecodeShard(v)
}
