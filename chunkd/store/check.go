package store

import (
	"cmp"
	"errors"
	"io"
	"slices"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/datafile"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/index"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/errs"
	"strake/internal/layout"
)

// Check verifies the invariants of doc.go against the index, data files and log, reading every
// byte. The error names the broken invariant. Check must not run concurrently with other calls.
func (s *Store) Check() error {
	if err := s.dev.Err(); err != nil {
		return err
	}
	s.moveMu.Lock() // keeps the mover from running
	defer s.moveMu.Unlock()
	charged, stored := int64(0), int64(0)
	for i := range s.table.Size() {
		r := s.table.Row(shardtable.Slot(i))
		if r.State == 0 {
			continue
		}
		if err := s.checkShard(shardtable.Slot(i), &r); err != nil {
			return errs.As(err, errs.Internal, "check shard %v", r.Key())
		}
		charged += r.Charge()
		stored += int64(r.Stored) * layout.BlockSize
	}
	if t := s.table; charged != t.Charged || stored != t.Stored {
		return errs.New(errs.Internal, "check account", "I7: charged %d and stored %d, the shards sum up to %d and %d", t.Charged, t.Stored, charged, stored)
	}
	if err := s.checkOrphans(); err != nil {
		return err
	}
	return s.log.Check()
}

// checkShard checks a shard's record, stripe list and data.
func (s *Store) checkShard(i shardtable.Slot, r *shardtable.Row) error {
	rec, err := s.loadShard(r.Key())
	if err != nil {
		return err
	}
	if rec.Generation != r.Generation || rec.State != r.State || rec.Volume != r.Volume || rec.Epoch != r.Epoch || r.Fenced && rec.Fence != r.Fence {
		return errs.New(errs.Internal, "", "I2: the record and the table differ: %+v, %+v", rec, *r)
	}
	if g, gone, err := s.tombstone(r.Key()); err != nil || gone && rec.Generation <= g {
		return errors.Join(err, errs.New(errs.Internal, "", "I6: generation %d is here, %d was deleted", rec.Generation, g))
	}
	if r.Flags&format.FlagDoubtful != 0 {
		return nil // its stripe list is already known to be unreliable
	}
	list, err := s.checkList(i, r)
	if err != nil {
		return err
	}
	return s.checkFile(r, list)
}

// checkList checks that a shard's stripe records are valid, accounted for (I7) and in order (I4).
func (s *Store) checkList(i shardtable.Slot, r *shardtable.Row) (list []shardtable.Entry, err error) {
	var blocks, stripes uint32
	err = s.index.StripesOf(r.Key(), func(offset layout.ShardOffset, seq layout.Seq, value []byte) error {
		v, err := index.CheckRecord(r.Key(), offset, seq, value)
		if err != nil {
			return err
		}
		stripes++
		blocks += v.Unit / layout.BlockSize
		list = append(list, shardtable.Entry{Offset: offset, Seq: seq, Unit: v.Unit, Large: slices.Clone(value)})
		return nil
	})
	if err == nil && (blocks != r.Stored || stripes != r.Stripes) {
		err = errs.New(errs.Internal, "", "I7: %d blocks in %d stripes, the table says %d and %d", blocks, stripes, r.Stored, r.Stripes)
	}
	if sh := s.table.PinActive(i, r.Ref()); sh != nil {
		defer s.table.Unpin(sh)
		list = append(list, sh.Entries...)
	}
	slices.SortFunc(list, func(a, b shardtable.Entry) int {
		return cmp.Or(cmp.Compare(a.Offset, b.Offset), cmp.Compare(a.Seq, b.Seq))
	})
	for j := 1; j < len(list) && err == nil; j++ {
		if a, b := &list[j-1], &list[j]; !inOrder(a.Offset, a.End(), a.Seq, b.Offset, b.Seq) {
			err = errs.New(errs.Internal, "", "I4: stripe %d at %d and stripe %d at %d", a.Seq, a.Offset, b.Seq, b.Offset)
		}
	}
	return list, err
}

// checkFile checks that every unit matches its checksums and that the rest of the file is zeros.
func (s *Store) checkFile(r *shardtable.Row, list []shardtable.Entry) error {
	file, err := s.files.Acquire(datafile.Name{Key: r.Key(), Generation: r.Generation})
	if err != nil {
		return err
	}
	defer s.files.Release(file)
	size, err := file.Size()
	if err != nil {
		return err
	}
	if size > int64(r.LengthBytes()) || r.State == format.ShardFinalized && size != int64(r.End)*layout.BlockSize {
		return errs.New(errs.Internal, "", "I8: the file has %d bytes", size)
	}
	at := layout.ShardOffset(0)
	for j := range list {
		e := &list[j]
		if e.Unit == 0 {
			continue
		}
		if err := s.checkUnit(file, e, r); err != nil {
			return err
		}
		if err := checkZeros(file, int64(at), min(int64(e.Offset), size)); err != nil {
			return err
		}
		at = e.End()
	}
	return checkZeros(file, int64(at), size)
}

func (s *Store) checkUnit(file *datafile.File, e *shardtable.Entry, r *shardtable.Row) error {
	if e.State == shardtable.Logged {
		_, _, err := s.readLogged(e)
		return errs.As(err, errs.Internal, "I5: stripe %d in the log", e.Seq)
	}
	if e.Record != nil {
		return nil
	}
	v, err := index.DecodeRecord(e.Large)
	if err == nil {
		_, err = readVerified(file, &v, nil)
	}
	return errs.As(err, errs.Internal, "I1: stripe %d of shard %v", e.Seq, r.Key())
}

func checkZeros(file *datafile.File, from, to int64) error {
	if from >= to {
		return nil
	}
	b := make([]byte, to-from)
	if _, err := file.ReadDirect(b, from); err != nil && err != io.EOF {
		return err
	}
	if i := slices.IndexFunc(b, func(c byte) bool { return c != 0 }); i >= 0 {
		return errs.New(errs.Internal, "", "I8: byte %d is not zero and no stripe covers it", from+int64(i))
	}
	return nil
}

// checkOrphans checks that every stripe record, doubt and data file belongs to a shard.
func (s *Store) checkOrphans() error {
	for _, kind := range [...]byte{format.KindStripe, format.KindDoubt} {
		it, err := s.index.KeysOfKind(kind)
		if err != nil {
			return err
		}
		err = index.Each(it, func(key, _ []byte) error {
			k, _, _, ok := format.DecodeStripeKey(key)
			if _, known := s.table.Lookup(k); !ok || !known {
				return errs.New(errs.Internal, "check index", "I6: a record of shard %v, which is not here", k)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	deleted := s.deleted.Paths()
	names, err := s.data.List(device.ShardDir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if slices.Contains(deleted, device.ShardDir+"/"+name) {
			continue
		}
		k, g, ok := format.ParseShardFileName(name)
		if i, known := s.table.Lookup(k); !ok || !known || s.table.Row(i).Generation != g {
			return errs.New(errs.Internal, "check files", "I6: the file %s belongs to no shard", name)
		}
	}
	return nil
}
