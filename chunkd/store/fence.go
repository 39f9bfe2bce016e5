package store

import (
	"github.com/cockroachdb/pebble/v2"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/datafile"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/index"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/plantedbug"
	"strake/internal/vfs"
	"strake/proto/blocksum"
	"strake/proto/blocksum/mismatch"
	"strake/proto/frame"
)

// Fence permanently rejects epochs below the given one, makes the shard's stripes durable, and
// lists them. The order of its steps ensures that no append can add to the list afterwards (I3 in doc.go):
//  1. Reject new requests of lower epochs, and wait for those in flight.
//  2. Sync the data file.
//  3. Commit the stripe records and the fence in one synced index batch.
//  4. Read the stripes back from the disk and verify them.
//
// A stripe that is not listed was never durable here. The state of a stripe with Err set is unknown. If
// Fence itself fails, the state of every stripe is unknown. A retry returns the list again.
func (s *Store) Fence(ref frame.ShardRef, epoch layout.Epoch) ([]Fenced, error) {
	if s.quiet.leaseOver(s.opts.Clock, ref.ShardKey) {
		return s.listUnfenced(ref)
	}
	list, err := s.fence(ref, epoch)
	if err != nil {
		return nil, device.Wrap(err, "fence shard %v at epoch %d", ref.ShardKey, epoch)
	}
	return list, nil
}

func (s *Store) fence(ref frame.ShardRef, epoch layout.Epoch) ([]Fenced, error) {
	if err := s.dev.Err(); err != nil {
		return nil, err
	}
	sh, err := s.table.Pin(ref)
	if err != nil {
		return nil, err
	}
	defer s.table.Unpin(sh)
	if err := sh.EnterExclusive(func() error { return s.raiseFence(sh, epoch) }); err != nil {
		return nil, err
	}
	defer s.wakeMover()
	defer sh.LeaveExclusive()
	err = s.flushShard(sh, func(b *pebble.Batch) error { return s.putFence(b, sh, epoch) })
	if err != nil {
		return nil, err
	}
	s.table.Update(sh.Slot, func(r *shardtable.Row) {
		r.Fenced = true
		if r.State == format.ShardOpen {
			r.State = format.ShardFenced
		}
	})
	if r := s.table.Row(sh.Slot); r.Flags&format.FlagDoubtful != 0 {
		return nil, errs.New(errs.Corrupt, "", "stripes that were durable may be missing from this shard").
			WithHint("the shard is rebuilt after recovery from the others")
	}
	return s.listFenced(sh)
}

// raiseFence raises the fence in memory only. The caller holds sh.Mu.
func (s *Store) raiseFence(sh *shardtable.Shard, epoch layout.Epoch) error {
	r := s.table.Row(sh.Slot)
	if epoch < r.MinEpoch() || epoch == 0 {
		return staleEpoch(&r, epoch)
	}
	s.table.Update(sh.Slot, func(r *shardtable.Row) {
		r.Fenced = r.Fenced && r.Fence == epoch
		r.Fence = epoch
	})
	return nil
}

func (s *Store) putFence(b *pebble.Batch, sh *shardtable.Shard, epoch layout.Epoch) error {
	if plantedbug.Is(plantedbug.FenceNotPersisted) {
		return nil
	}
	rec, err := s.loadShard(sh.Ref.ShardKey)
	if err != nil {
		return err
	}
	rec.Fence = epoch
	rec.Flags |= s.table.Row(sh.Slot).Flags & format.FlagDoubtful
	if rec.State == format.ShardOpen {
		rec.State = format.ShardFenced
	}
	return index.PutShard(b, &rec)
}

// CheckRecovery returns an error unless the shard is durably fenced at exactly this epoch. Only
// then may a recovery read or list it.
func (s *Store) CheckRecovery(ref frame.ShardRef, epoch layout.Epoch) error {
	const op = "recover from shard %v"
	_, r, err := s.table.Find(ref)
	switch {
	case err != nil:
		return errs.Wrap(err, op, ref.ShardKey)
	case epoch < r.Fence && !plantedbug.Is(plantedbug.FenceNotOnRecoveryReads):
		return errs.Wrap(staleEpoch(&r, epoch), op, ref.ShardKey)
	case plantedbug.Is(plantedbug.FenceNotOnRecoveryReads):
	case r.Fence != epoch || !r.Fenced:
		return errs.Wrap(errs.New(errs.Conflict, "", "it is fenced at epoch %d, not %d", r.Fence, epoch).
			WithHint("fence it first"), op, ref.ShardKey)
	}
	return nil
}

// CheckReader returns StaleEpoch for a read with a writer's token whose epoch is below the fence.
// Epoch 0 means that the reader has no such token.
func (s *Store) CheckReader(ref frame.ShardRef, epoch layout.Epoch) error {
	_, r, err := s.table.Find(ref)
	if err == nil && epoch != 0 && epoch < r.Fence {
		err = staleEpoch(&r, epoch)
	}
	if err != nil {
		return errs.Wrap(err, "read shard %v", ref.ShardKey)
	}
	return nil
}

// listFenced reads all stripes back and verifies them. The caller has exclusive access to the
// shard, and has flushed it to the index.
func (s *Store) listFenced(sh *shardtable.Shard) (list []Fenced, err error) {
	file, err := s.files.Acquire(datafile.Name{Key: sh.Ref.ShardKey, Generation: sh.Ref.Generation})
	if err != nil {
		return nil, err
	}
	defer s.files.Release(file)
	var unit []byte
	err = s.index.StripesOf(sh.Ref.ShardKey, func(offset layout.ShardOffset, seq layout.Seq, value []byte) error {
		f := Fenced{Seq: seq}
		v, err := index.CheckRecord(sh.Ref.ShardKey, offset, seq, value)
		if err == nil {
			f.Header = append([]byte(nil), v.Header...)
			unit, err = s.readFenced(file, &v, unit)
		}
		if errs.KindOf(err) == errs.Version {
			return err
		}
		if err != nil && plantedbug.Is(plantedbug.NeverForCorrupt) {
			return nil
		}
		f.Err = errs.As(err, errs.Corrupt, "stripe %d of shard %v", seq, sh.Ref.ShardKey)
		list = append(list, f)
		return s.dev.Err()
	})
	if err != nil {
		return nil, err
	}
	return s.addDoubts(sh, list)
}

// readFenced is like readVerified, but rereads a unit that fails verification, and records the mismatch.
func (s *Store) readFenced(file *datafile.File, v *index.Record, b []byte) ([]byte, error) {
	b, first := readVerified(file, v, b)
	if errs.KindOf(first) != errs.Corrupt {
		return b, first
	}
	b, err := readVerified(file, v, b)
	event := mismatch.Event{Cause: mismatch.Stored, At: blocksum.Place{ShardKey: v.Key(), Offset: v.Offset}, Detail: "fence: " + first.Error()}
	if err == nil {
		event.Cause = mismatch.Transient
	}
	mismatch.Found.Record(s.logger, event)
	return b, err
}

// readVerified reads a unit into b, grown as needed, and checks it.
func readVerified(file *datafile.File, v *index.Record, b []byte) ([]byte, error) {
	if cap(b) < int(v.Unit) {
		b = vfs.AlignedBytes(int(v.Unit))
	}
	b = b[:v.Unit]
	if len(b) == 0 {
		return b, nil
	}
	if n, err := file.ReadDirect(b, int64(v.Offset)); err != nil && n < len(b) {
		return b, err
	}
	return b, v.Verify(b)
}
