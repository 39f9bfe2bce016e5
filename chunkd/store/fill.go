package store

import (
	"bytes"
	"errors"
	"io/fs"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/datafile"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/proto/frame"
	"strake/proto/stripe"
)

// Unit is one stripe's part of a shard that is rebuilt or repaired.
type Unit struct {
	Header  []byte // the shard's own copy of the stripe header
	Payload []byte // nil if the stored bytes are already correct
	// Holes lists the blocks of Payload that could not be decoded, in ascending order. They are neither checked
	// nor written. The file keeps its old bytes there, which fail their checksum when read.
	Holes []int
	// Hashes are the hashes of the unit's blocks, for Record. If it is nil, or an element is 0, the stored
	// hash is kept.
	Hashes []uint32
}

// Fill writes units of sealed stripes to the data file of a shard that is being rebuilt or repaired.
// Record then makes them durable, and Mend completes the shard. Overwriting is safe: a sealed stripe has
// only one offset and content, and Fill first verifies each unit against its header.
//
// Fill has exclusive access to the shard. It schedules its writes through the turns argument, or writes
// immediately if turns is nil. Errors: NotHere, StaleGeneration, Corrupt (a unit does not match its header,
// or the header does not match the shard), OutOfRange, NoSpace.
func (s *Store) Fill(ref frame.ShardRef, units []Unit, turns Turns) error {
	err := s.withCheckedUnits(ref, units, func(sh *shardtable.Shard, file *datafile.File, views []format.View) error {
		return s.writeUnits(sh, file, units, views, turns)
	})
	return device.Wrap(err, "fill shard %v", ref.ShardKey)
}

// Record makes the units of any number of Fill calls durable. It syncs the data file and then
// commits their records in one synced batch (I1 in doc.go). It needs only their headers and hashes, and skips
// records that are unchanged. It returns the same errors as Fill.
func (s *Store) Record(ref frame.ShardRef, units []Unit) error {
	err := s.withCheckedUnits(ref, units, func(sh *shardtable.Shard, file *datafile.File, views []format.View) error {
		if err := file.Sync(); err != nil {
			return err
		}
		vfs.DropCached(file.File) // so that the read-back reaches the device even without direct I/O
		return s.putRecords(sh, units, views)
	})
	return device.Wrap(err, "record stripes of shard %v", ref.ShardKey)
}

// withCheckedUnits validates all units and then runs do, with exclusive access to the shard.
func (s *Store) withCheckedUnits(ref frame.ShardRef, units []Unit, do func(*shardtable.Shard, *datafile.File, []format.View) error) error {
	return s.withExclusive(ref, func(sh *shardtable.Shard) error {
		rec, err := s.loadShard(ref.ShardKey)
		if err != nil {
			return err
		}
		views := make([]format.View, len(units))
		for i := range units {
			if views[i], err = validateUnit(&rec, &units[i]); err != nil {
				return err
			}
		}
		file, err := s.files.Acquire(datafile.Name{Key: ref.ShardKey, Generation: ref.Generation})
		if err != nil {
			return err
		}
		defer s.files.Release(file)
		return do(sh, file, views)
	})
}

// withExclusive runs do with exclusive access to a shard. It first flushes the units that are in
// memory or in the log to the data file.
func (s *Store) withExclusive(ref frame.ShardRef, do func(sh *shardtable.Shard) error) error {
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
	defer s.table.Revise(sh.Slot)()
	if err := s.ensureFile(datafile.Name{Key: ref.ShardKey, Generation: ref.Generation}); err != nil {
		return err
	}
	if len(sh.Entries) > 0 || sh.Dirty != nil {
		if err := s.flushShard(sh, func(*pebble.Batch) error { return nil }); err != nil {
			return err
		}
	}
	return do(sh)
}

// ensureFile creates an empty data file if the file is missing.
func (s *Store) ensureFile(name datafile.Name) error {
	file, err := s.files.Acquire(name)
	if err == nil {
		s.files.Release(file)
		return nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := s.data.Create(name.Path())
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), s.data.SyncDir(device.ShardDir))
}

// validateUnit checks a unit's header against the shard, and its payload against the header.
func validateUnit(r *format.Shard, u *Unit) (format.View, error) {
	v, err := format.ParseView(u.Header)
	if err != nil {
		return v, err
	}
	switch {
	case v.Key() != r.Key || v.Cell != r.Cell || v.Volume != r.Volume:
		return v, errs.New(errs.Corrupt, "", "stripe %d is of shard %v, volume %d", v.Seq, v.Key(), v.Volume)
	case v.End() > r.Length:
		return v, errs.New(errs.OutOfRange, "", "stripe %d ends at %d, the shard at %d", v.Seq, v.End(), r.Length)
	case u.Hashes != nil && len(u.Hashes) != int(v.Unit/layout.BlockSize):
		return v, errs.New(errs.InvalidArgument, "", "stripe %d has %d hashes for %d bytes", v.Seq, len(u.Hashes), v.Unit)
	case u.Payload == nil:
		return v, nil
	}
	return v, errs.Wrap(u.verify(&v), "stripe %d", v.Seq)
}

func (s *Store) writeUnits(sh *shardtable.Shard, file *datafile.File, units []Unit, views []format.View, turns Turns) error {
	r := s.table.Row(sh.Slot)
	if r.State != format.ShardFinalized {
		if err := file.Extend(int64(r.LengthBytes())); err != nil {
			return err
		}
	}
	for i := range units {
		if len(units[i].Payload) == 0 {
			continue
		}
		if err := units[i].write(file, &views[i], r.State != format.ShardFinalized, turns); err != nil {
			return err
		}
	}
	return nil
}

// putRecords commits the stripe records that are missing or differ, and clears the stripes' doubts, which
// are the index records that mark them as damaged.
func (s *Store) putRecords(sh *shardtable.Shard, units []Unit, views []format.View) error {
	b := s.index.NewBatch()
	var blocks, stripes uint32
	changed := false
	for i := range units {
		v, k := &views[i], sh.Ref.ShardKey
		key := format.AppendStripeKey(nil, format.KindStripe, k, v.Offset, v.Seq)
		old, had, err := s.index.Get(key)
		if err != nil {
			return errors.Join(err, b.Close())
		}
		value, err := s.recordOf(units[i].Header, mergeHashes(&units[i], old))
		if err != nil {
			return errors.Join(err, b.Close())
		}
		if had && bytes.Equal(old, value) && !s.table.Row(sh.Slot).Doubts {
			continue
		}
		changed = true
		if !had {
			blocks, stripes = blocks+v.Unit/layout.BlockSize, stripes+1
		}
		err = errors.Join(b.Set(key, value, nil), b.Delete(format.AppendStripeKey(nil, format.KindDoubt, k, v.Offset, v.Seq), nil))
		if err != nil {
			return errors.Join(err, b.Close())
		}
	}
	if !changed {
		return b.Close()
	}
	if err := s.commit(b); err != nil {
		return err
	}
	sh.Mu.Lock()
	sh.TailKnown = false // makes the next append reload the tail
	sh.Mu.Unlock()
	if s.table.Row(sh.Slot).State != format.ShardFinalized {
		s.table.Update(sh.Slot, func(r *shardtable.Row) { r.Stored, r.Stripes = r.Stored+blocks, r.Stripes+stripes })
	}
	return nil
}

// Mend completes a rebuild or repair. The caller must have verified every unit against its header.
// If the stripe list matches the seal, Mend finalizes the shard and clears its doubts, whatever its
// state was. Otherwise it marks the shard incomplete and returns Corrupt. In a cell that was
// restored from a backup, Mend can also cut a finalized shard back to an earlier seal.
func (s *Store) Mend(ref frame.ShardRef, last layout.Seq, seal stripe.ShardSeal) error {
	err := s.withExclusive(ref, func(sh *shardtable.Shard) error {
		rec, err := s.loadShard(ref.ShardKey)
		if err != nil {
			return err
		}
		return s.match(sh, &rec, last, seal)
	})
	if err != nil {
		return device.Wrap(err, "mend shard %v", ref.ShardKey)
	}
	return nil
}

// verify checks every block of the unit but its holes against the header.
func (u *Unit) verify(v *format.View) error {
	if len(u.Holes) == 0 || len(u.Payload) != int(v.Unit) {
		return v.Verify(u.Payload)
	}
	for i := range len(u.Payload) / layout.BlockSize {
		if !slices.Contains(u.Holes, i) && stripe.BlockCRC(u.Payload[i*layout.BlockSize:][:layout.BlockSize]) != v.BlockCRC(i) {
			return errs.New(errs.Corrupt, "", "block %d of the unit: checksum mismatch", i)
		}
	}
	return nil
}

// write writes the unit, except for its holes. In a new shard a hole reads as zeros. If the lost block had the
// checksum of zeros, the hole is filled with other bytes so that it still fails its checksum.
func (u *Unit) write(file *datafile.File, v *format.View, isNew bool, turns Turns) error {
	from := 0
	for _, hole := range u.Holes {
		to := hole * layout.BlockSize
		if from < to {
			if err := datafile.WritePieces(file, u.Payload[from:to], int64(v.Offset)+int64(from), turns); err != nil {
				return err
			}
		}
		from = to + layout.BlockSize
		if filler := vfs.AlignedBytes(layout.BlockSize); isNew && stripe.BlockCRC(filler) == v.BlockCRC(hole) {
			filler[0] = 1 // a CRC detects every single flipped bit
			if err := datafile.WritePieces(file, filler, int64(v.Offset)+int64(to), turns); err != nil {
				return err
			}
		}
	}
	if from == len(u.Payload) {
		return nil
	}
	return datafile.WritePieces(file, u.Payload[from:], int64(v.Offset)+int64(from), turns)
}
