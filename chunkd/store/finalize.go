package store

import (
	"cmp"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/datafile"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/index"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/stripe"
)

// Finalize makes a shard immutable, so that it can be a source for rebuilds. The stripes up to seq last
// must match the seal's count, digest and length. Later stripes are durably dropped, and the file is
// truncated. On a mismatch Finalize durably marks the shard incomplete and returns Corrupt; the shard
// must then be rebuilt. A retry succeeds with the same seal, and returns Conflict with a different one.
func (s *Store) Finalize(ref frame.ShardRef, last layout.Seq, seal stripe.ShardSeal) error {
	if err := s.finalize(ref, last, seal); err != nil {
		return device.Wrap(err, "finalize shard %v", ref.ShardKey)
	}
	return nil
}

func (s *Store) finalize(ref frame.ShardRef, last layout.Seq, seal stripe.ShardSeal) error {
	if err := s.dev.Err(); err != nil {
		return err
	}
	sh, err := s.table.Pin(ref)
	if err != nil {
		return err
	}
	defer s.table.Unpin(sh)
	if err := sh.EnterExclusive(func() error { return nil }); err != nil {
		return err
	}
	defer s.wakeMover()
	defer sh.LeaveExclusive()
	defer s.table.Renew(sh.Slot)
	rec, err := s.loadShard(ref.ShardKey)
	if err != nil {
		return err
	}
	switch rec.State {
	case format.ShardFinalized:
		if rec.Last != last || rec.Seal != seal {
			return errs.New(errs.Conflict, "", "it was finalized at seq %d with another seal", rec.Last)
		}
		return s.trim(&rec, sh)
	case format.ShardIncomplete:
		return incomplete("it did not match its seal before")
	}
	if err := s.flushShard(sh, func(*pebble.Batch) error { return nil }); err != nil {
		return err
	}
	if _, truncated := s.truncated.Load(ref); truncated { // Trimming would fill the file with zeros, and hide the loss.
		rec.State = format.ShardIncomplete
		return cmp.Or(s.saveState(sh, &rec), incomplete("its data file was truncated"))
	}
	return s.match(sh, &rec, last, seal)
}

// match compares the list with the seal and records the outcome.
func (s *Store) match(sh *shardtable.Shard, rec *format.Shard, last layout.Seq, seal stripe.ShardSeal) error {
	own, stored, beyond, err := s.computeSeal(sh.Ref.ShardKey, last)
	if dead := s.dev.Err(); dead != nil {
		return dead
	}
	if err == nil && own != seal {
		err = errs.New(errs.Corrupt, "", "%d stripes, %d bytes up to seq %d; the seal says %d and %d", own.Count, own.Length, last, seal.Count, seal.Length)
	}
	if err != nil {
		rec.State = format.ShardIncomplete
		if e := s.saveState(sh, rec); e != nil {
			return e
		}
		return errs.As(err, errs.Corrupt, "compare with the seal")
	}
	rec.State, rec.Last, rec.Seal, rec.Stored = format.ShardFinalized, last, seal, stored
	rec.Flags = rec.Flags&^format.FlagDoubtful | format.FlagUntrimmed // the digest proves the list complete
	b := s.index.NewBatch()
	k := sh.Ref.ShardKey
	err = errors.Join(index.PutShard(b, rec),
		b.DeleteRange(format.AppendShardKey(nil, format.KindDoubt, k), format.AppendKeysEnd(nil, format.KindDoubt, k), nil))
	if beyond != nil {
		err = errors.Join(err, b.DeleteRange(beyond, format.AppendKeysEnd(nil, format.KindStripe, k), nil))
	}
	if err != nil {
		return err
	}
	if err := s.commit(b); err != nil {
		return err
	}
	s.table.Update(sh.Slot, func(r *shardtable.Row) {
		finalized := shardtable.RowOf(rec)
		finalized.Fenced = r.Fenced
		*r = finalized
	})
	return s.trim(rec, sh)
}

func incomplete(why string) error {
	return errs.New(errs.Corrupt, "", "the shard is incomplete: %s", why).WithHint("it is rebuilt from the other shards")
}

// saveState commits a shard's record and copies its state and flags to the row.
func (s *Store) saveState(sh *shardtable.Shard, rec *format.Shard) error {
	b := s.index.NewBatch()
	if err := index.PutShard(b, rec); err != nil {
		return err
	}
	if err := s.commit(b); err != nil {
		return err
	}
	s.table.Update(sh.Slot, func(r *shardtable.Row) { r.State, r.Flags = rec.State, rec.Flags })
	return nil
}

// computeSeal computes the seal of the shard's stripes up to seq last. beyond is the key of the
// first later stripe, or nil if there is none.
func (s *Store) computeSeal(key layout.ShardKey, last layout.Seq) (own stripe.ShardSeal, stored int64, beyond []byte, err error) {
	err = s.index.StripesOf(key, func(offset layout.ShardOffset, seq layout.Seq, value []byte) error {
		if beyond != nil {
			return nil
		}
		if seq > last {
			beyond = format.AppendStripeKey(nil, format.KindStripe, key, offset, seq)
			return nil
		}
		r, err := index.CheckRecord(key, offset, seq, value)
		if err != nil {
			return err
		}
		h, _, err := stripe.Decode(r.Header)
		if err != nil {
			return err
		}
		own.Add(h)
		stored += int64(h.Shape.Unit)
		return nil
	})
	return own, stored, beyond, err
}

// trim durably truncates the data file to the seal's length, and then clears FlagUntrimmed. A crash
// in between leaves the flag set, so Open trims again.
func (s *Store) trim(rec *format.Shard, sh *shardtable.Shard) error {
	if rec.Flags&format.FlagUntrimmed == 0 {
		return nil
	}
	if err := s.truncate(datafile.Name{Key: rec.Key, Generation: rec.Generation}, rec.Seal.Length); err != nil {
		return err
	}
	rec.Flags &^= format.FlagUntrimmed
	return s.saveState(sh, rec)
}

func (s *Store) truncate(name datafile.Name, length layout.ShardOffset) error {
	file, err := s.files.Acquire(name)
	if err != nil {
		return err
	}
	defer s.files.Release(file)
	if err := file.Truncate(int64(length)); err != nil {
		return err
	}
	return file.Sync()
}
