package store

import (
	"errors"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/applog"
	"strake/chunkd/store/internal/datafile"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/index"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/errs"
	"strake/internal/layout"
)

// load fills the table from the index.
func (s *Store) load() error {
	if err := s.index.CheckKinds(); err != nil {
		return err
	}
	it, err := s.index.KeysOfKind(format.KindShard)
	if err != nil {
		return err
	}
	err = index.Each(it, func(key, value []byte) error {
		k, ok := format.DecodeShardKey(key)
		rec, err := format.DecodeShard(value)
		if err != nil {
			return err
		}
		if !ok || rec.Key != k {
			return errs.New(errs.Corrupt, "read index", "shard key %x", key)
		}
		r := shardtable.RowOf(&rec)
		if r.State != format.ShardFinalized {
			if err := s.count(&r); err != nil {
				return err
			}
		}
		s.table.Insert(r)
		return nil
	})
	if err != nil {
		return err
	}
	return s.loadDoubts()
}

// count totals the indexed stripes of a shard that is not finalized. If the list is unreadable, it
// marks the shard doubtful, which means that it may have lost durable stripes. A record of another format
// version is a Version error, because skipping it would make a durable write look as if it had never
// arrived.
func (s *Store) count(r *shardtable.Row) error {
	r.Stored, r.Stripes = 0, 0
	err := s.index.StripesOf(r.Key(), func(offset layout.ShardOffset, seq layout.Seq, value []byte) error {
		r.Stripes++
		v, err := index.CheckRecord(r.Key(), offset, seq, value)
		if errs.KindOf(err) == errs.Version {
			return errs.As(err, errs.Version, "read index").(*errs.Error).WithHint(applog.OtherBuild)
		}
		if err != nil {
			s.logger.Error("a stripe's record is damaged", "segment", r.Segment, "shard", r.Shard, "seq", seq, "err", err)
			return nil // the key identifies the stripe, so no other stripe is in doubt
		}
		r.Stored += v.Unit / layout.BlockSize
		return nil
	})
	if errs.KindOf(err) == errs.Version {
		return err
	}
	if err != nil {
		s.logger.Error("a shard's list is unreadable", "segment", r.Segment, "shard", r.Shard, "err", err)
		r.Flags |= format.FlagDoubtful
	}
	return nil
}

func (s *Store) loadDoubts() error {
	it, err := s.index.KeysOfKind(format.KindDoubt)
	if err != nil {
		return err
	}
	return index.Each(it, func(key, _ []byte) error {
		k, _, _, ok := format.DecodeStripeKey(key)
		if !ok {
			return errs.New(errs.Corrupt, "read index", "doubt key %x", key)
		}
		s.withRow(k, func(r *shardtable.Row) { r.Doubts = true })
		return nil
	})
}

// withRow changes the row of a shard, if there is one.
func (s *Store) withRow(k layout.ShardKey, change func(r *shardtable.Row)) {
	i, ok := s.table.Lookup(k)
	if ok {
		s.table.Update(i, change)
	}
}

// sweep reconciles the data files with the index. It removes the orphans of interrupted creates and
// deletes, and marks shards without a file doubtful. It also discards the bytes that no stripe
// covers (units that were never synced), so that they read as zeros.
func (s *Store) sweep() error {
	names, err := s.data.List(device.ShardDir)
	if err != nil {
		return err
	}
	present, removed := map[layout.ShardKey]bool{}, false
	for _, name := range names {
		k, g, ok := format.ParseShardFileName(name)
		if !ok {
			continue
		}
		if i, known := s.table.Lookup(k); known && s.table.Row(i).Generation == g {
			present[k] = true
			continue
		}
		removed = true
		if err := s.data.Remove(device.ShardDir + "/" + name); err != nil {
			return err
		}
	}
	if removed {
		if err := s.data.SyncDir(device.ShardDir); err != nil {
			return err
		}
	}
	return s.sweepShards(present)
}

func (s *Store) sweepShards(present map[layout.ShardKey]bool) error {
	for k, i := range s.table.All() {
		r := s.table.Row(i)
		switch {
		case !present[k]:
			s.logger.Error("a data file is missing", "segment", k.Segment, "shard", k.Shard)
			s.table.Update(i, func(r *shardtable.Row) { r.Flags |= format.FlagDoubtful })
		case r.State == format.ShardFinalized && r.Flags&format.FlagUntrimmed == 0, r.Flags&format.FlagDoubtful != 0:
		default:
			if err := s.clean(i, &r); err != nil && errs.KindOf(device.Wrap(err, "")) != errs.NoSpace {
				return err
			}
		}
	}
	return nil
}

// clean discards the bytes of one data file that no stripe covers, and notes a file that lacks some that they do.
func (s *Store) clean(i shardtable.Slot, r *shardtable.Row) error {
	name := datafile.Name{Key: r.Key(), Generation: r.Generation}
	if r.State == format.ShardFinalized {
		if err := s.truncate(name, layout.ShardOffset(r.End)*layout.BlockSize); err != nil {
			return err
		}
		s.table.Update(i, func(r *shardtable.Row) { r.Flags &^= format.FlagUntrimmed })
		return nil // the record's flag stays until it is next written; trimming twice does no harm
	}
	file, err := s.files.Acquire(name)
	if err != nil {
		return err
	}
	defer s.files.Release(file)
	size, err := file.Size()
	if err != nil || size == 0 && r.Stored == 0 {
		return err
	}
	end := layout.ShardOffset(0)
	err = s.index.StripesOf(r.Key(), func(offset layout.ShardOffset, seq layout.Seq, value []byte) error {
		v, err := index.CheckRecord(r.Key(), offset, seq, value)
		if err != nil {
			return errSkip // its unit's extent is unknown: leave the file alone
		}
		if v.Unit == 0 {
			return nil
		}
		gap := min(int64(v.Offset), size) - int64(end)
		end = v.End()
		if gap > 0 {
			return file.PunchHole(int64(v.Offset)-gap, gap)
		}
		return nil
	})
	if err == nil && size > int64(end) {
		err = file.Truncate(int64(end))
	}
	if size < int64(end) && r.Generation == 1 { // A later generation is a rebuild's, which may end with a hole.
		s.logger.Error("a data file is truncated", "segment", r.Segment, "shard", r.Shard)
		s.truncated.Store(r.Ref(), nil)
	}
	if errors.Is(err, errSkip) {
		return nil
	}
	return err
}

var errSkip = errors.New("skip")
