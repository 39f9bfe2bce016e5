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
	Payload []byte // nil: the bytes that are there are right
	// Holes are blocks of Payload, ascending, that could not be decoded. They are neither
	// checked nor written: what the file has there stays, and fails its checksum when read.
	Holes []int
}

// Fill writes units of a sealed list to a shard's data file; Record makes them count. It
// writes over what is there, which can only be wrong: a sealed stripe has one place and one
// content, and the units are held against their headers' checksums first. It is for a shard
// under rebuild, and for one whose bytes or records are damaged; Mend ends it.
//
// Errors: NotHere, StaleGeneration, Corrupt (a unit does not fit its header, or
// the header the shard), OutOfRange, NoSpace. Data is written in turns, nil: at
// once; nobody else is inside the shard meanwhile.
func (s *Store) Fill(ref frame.ShardRef, units []Unit, turns Turns) error {
	err := s.withCheckedUnits(ref, units, func(sh *shardtable.Shard, file *datafile.File, views []format.View) error {
		return s.writeUnits(sh, file, units, views, turns)
	})
	return device.Wrap(err, "fill shard %v", ref.ShardKey)
}

// Record makes units durable that were given to Fill, in any number of calls: fdatasync,
// then one synced batch with the records (I1). It needs their headers alone. An equal record
// is left as it is. Errors are Fill's.
func (s *Store) Record(ref frame.ShardRef, units []Unit) error {
	err := s.withCheckedUnits(ref, units, func(sh *shardtable.Shard, file *datafile.File, views []format.View) error {
		if err := file.Sync(); err != nil {
			return err
		}
		vfs.DropCached(file.File) // for who reads it back where the page cache can't be passed by
		return s.putRecords(sh, units, views)
	})
	return device.Wrap(err, "record stripes of shard %v", ref.ShardKey)
}

// admitted runs do alone in a shard, if it admits all the units.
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

// alone runs do while nobody else is inside the shard, with all that it had in
// memory or in the log in its data file.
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
	defer s.table.Renew(sh.Slot)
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

// ensureFile makes a data file again that is missing.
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

// admits checks a unit against the shard and the unit's header.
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

// putRecords puts the records that are missing or differ, and takes doubts about
// the stripes back.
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
		if had && bytes.Equal(old, units[i].Header) && !s.table.Row(sh.Slot).Doubts {
			continue
		}
		if changed = true; !had {
			blocks, stripes = blocks+v.Unit/layout.BlockSize, stripes+1
		}
		err = errors.Join(b.Set(key, units[i].Header, nil), b.Delete(format.AppendStripeKey(nil, format.KindDoubt, k, v.Offset, v.Seq), nil))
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
	sh.TailKnown = false // the tail is read again
	sh.Mu.Unlock()
	if s.table.Row(sh.Slot).State != format.ShardFinalized {
		s.table.Update(sh.Slot, func(r *shardtable.Row) { r.Stored, r.Stripes = r.Stored+blocks, r.Stripes+stripes })
	}
	return nil
}

// Mend ends a rebuild or repair whose caller has held every unit against its
// header: the list must match the seal, whatever the shard was before, and the
// shard is then finalized and without doubts. Else it is incomplete and the
// error Corrupt. It also ends a finalized shard earlier, for a restored cell.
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

// write writes the unit around its holes. In a new shard a hole reads as zeros, and the lost
// block may have had the checksum of zeros: such a hole is filled with something else.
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
