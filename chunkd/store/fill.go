package store

import (
	"bytes"
	"errors"
	"io/fs"

	"github.com/cockroachdb/pebble/v2"

	"strake/chunkd/format"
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
	err := s.admitted(ref, units, func(sh *shard, file *handle, views []format.View) error {
		return s.writeUnits(sh, file, units, views, turns)
	})
	return typed(err, "fill shard %v", ref.ShardKey)
}

// Record makes units durable that were given to Fill, in any number of calls: fdatasync,
// then one synced batch with the records (I1). It needs their headers alone. An equal record
// is left as it is. Errors are Fill's.
func (s *Store) Record(ref frame.ShardRef, units []Unit) error {
	err := s.admitted(ref, units, func(sh *shard, file *handle, views []format.View) error {
		if err := file.Sync(); err != nil {
			return err
		}
		vfs.DropCached(file.File) // for who reads it back where the page cache can't be passed by
		return s.putRecords(sh, units, views)
	})
	return typed(err, "record stripes of shard %v", ref.ShardKey)
}

// admitted runs do alone in a shard, if it admits all the units.
func (s *Store) admitted(ref frame.ShardRef, units []Unit, do func(*shard, *handle, []format.View) error) error {
	return s.alone(ref, func(sh *shard) error {
		rec, err := s.loadShard(ref.ShardKey)
		if err != nil {
			return err
		}
		views := make([]format.View, len(units))
		for i := range units {
			if views[i], err = admits(&rec, &units[i]); err != nil {
				return err
			}
		}
		file, err := s.files.acquire(fileName{ref.ShardKey, ref.Generation})
		if err != nil {
			return err
		}
		defer s.files.release(file)
		return do(sh, file, views)
	})
}

// alone runs do while nobody else is inside the shard, with all that it had in
// memory or in the log in its data file.
func (s *Store) alone(ref frame.ShardRef, do func(sh *shard) error) error {
	if err := s.dev.err(); err != nil {
		return err
	}
	sh, err := s.table.pin(ref)
	if err != nil {
		return err
	}
	defer s.table.unpin(sh)
	if err := sh.enterAlone(func() error { return nil }); err != nil {
		return err
	}
	defer s.kick()
	defer sh.leaveAlone()
	if err := s.ensureFile(fileName{ref.ShardKey, ref.Generation}); err != nil {
		return err
	}
	if len(sh.entries) > 0 || sh.dirty != nil {
		if err := s.settle(sh, func(*pebble.Batch) error { return nil }); err != nil {
			return err
		}
	}
	return do(sh)
}

// ensureFile makes a data file again that is missing.
func (s *Store) ensureFile(name fileName) error {
	file, err := s.files.acquire(name)
	if err == nil {
		s.files.release(file)
		return nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := s.data.Create(name.path())
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), s.data.SyncDir(shardDir))
}

// admits checks a unit against the shard and the unit's header.
func admits(r *format.Shard, u *Unit) (format.View, error) {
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

func (s *Store) writeUnits(sh *shard, file *handle, units []Unit, views []format.View, turns Turns) error {
	r := s.table.row(sh.slot)
	if r.state != format.ShardFinalized {
		if err := file.stretch(int64(r.lengthBytes())); err != nil {
			return err
		}
	}
	for i := range units {
		if len(units[i].Payload) == 0 {
			continue
		}
		if err := units[i].write(file, &views[i], r.state != format.ShardFinalized, turns); err != nil {
			return err
		}
	}
	return nil
}

// putRecords puts the records that are missing or differ, and takes doubts about
// the stripes back.
func (s *Store) putRecords(sh *shard, units []Unit, views []format.View) error {
	b := s.batch()
	var blocks, stripes uint32
	changed := false
	for i := range units {
		v, k := &views[i], sh.ref.ShardKey
		key := format.AppendStripeKey(nil, format.KindStripe, k, v.Offset, v.Seq)
		old, had, err := s.index.get(key)
		if err != nil {
			return errors.Join(err, b.Close())
		}
		if had && bytes.Equal(old, units[i].Header) && !s.table.row(sh.slot).doubts {
			continue
		}
		if changed = true; !had {
			blocks, stripes = blocks+v.Unit/layout.BlockSize, stripes+1
		}
		err = errors.Join(b.Set(key, units[i].Header, nil), b.Delete(format.AppendStripeKey(nil, format.KindDoubt, k, v.Offset, v.Seq), nil))
		if err != nil {
			return errors.Join(err, b.Close())
		}
		s.crcs.forget(sh.ref, v)
	}
	if !changed {
		return b.Close()
	}
	if err := s.commit(b); err != nil {
		return err
	}
	sh.mu.Lock()
	sh.known = false // the tail is read again
	sh.mu.Unlock()
	if s.table.row(sh.slot).state != format.ShardFinalized {
		s.table.update(sh.slot, func(r *row) { r.stored, r.stripes = r.stored+blocks, r.stripes+stripes })
	}
	return nil
}

// forget drops the checksums of a stripe that were cached while its record was
// missing.
func (c *crcCache) forget(ref frame.ShardRef, v *format.View) {
	for at := v.Offset / spanBytes; at*spanBytes < v.End(); at++ {
		c.forgetSpan(ref, uint32(at))
	}
}

func (c *crcCache) forgetSpan(ref frame.ShardRef, index uint32) {
	i := c.set(ref, index)
	lock := &c.locks[i%spanLocks]
	lock.Lock()
	defer lock.Unlock()
	for w := range c.sets[i] {
		if p := &c.sets[i][w]; p.is(ref, index) {
			*p = span{}
		}
	}
}

// Mend ends a rebuild or repair whose caller has held every unit against its
// header: the list must match the seal, whatever the shard was before, and the
// shard is then finalized and without doubts. Else it is incomplete and the
// error Corrupt. It also ends a finalized shard earlier, for a restored cell.
func (s *Store) Mend(ref frame.ShardRef, last layout.Seq, seal stripe.ShardSeal) error {
	err := s.alone(ref, func(sh *shard) error {
		rec, err := s.loadShard(ref.ShardKey)
		if err != nil {
			return err
		}
		return s.match(sh, &rec, last, seal)
	})
	if err != nil {
		return typed(err, "mend shard %v", ref.ShardKey)
	}
	return nil
}
