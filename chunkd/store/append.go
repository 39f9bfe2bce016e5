package store

import (
	"bytes"
	"slices"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/datafile"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/plantedbug"
	"strake/proto/blocksum"
	"strake/proto/blocksum/mismatch"
	"strake/proto/stripe"
)

// Append stores one unit and its stripe header. The unit is durable after the next Sync of the
// shard in the same incarnation, or on return if a.Durable is set. Units may be appended
// concurrently and in any order. An identical retry succeeds.
//
// Errors: NotHere and StaleGeneration (refresh the placement), StaleEpoch (there is a newer
// writer), Sealed, Corrupt (the payload does not match the header), Conflict (another stripe has
// this seq or offset), OutOfRange, NoSpace, InvalidArgument.
func (s *Store) Append(a Append) error {
	if err := s.append(&a); err != nil {
		return device.Wrap(err, "append to shard %v", a.Ref.ShardKey)
	}
	return nil
}

func (s *Store) append(a *Append) error {
	if err := s.dev.Err(); err != nil {
		return err
	}
	h, err := s.checkHeader(a)
	if err != nil {
		return err
	}
	if err := s.checkPayload(a, h); err != nil {
		return err
	}
	sh, err := s.table.Pin(a.Ref)
	if err != nil {
		return err
	}
	defer s.table.Unpin(sh)
	if err := s.ballast.Check(); err != nil {
		return err
	}
	n := format.LogRecordLen(len(a.Header), len(a.Payload))
	if len(a.Payload) <= s.opts.SmallAppend && s.log.Accepts(n) && s.pending.Load()+n <= s.opts.LogBytes/2 {
		err = s.appendSmall(sh, a, h, n)
	} else {
		err = s.appendLarge(sh, a, h)
	}
	if err == nil {
		s.quiet.note(s.opts.Clock, a.Ref.ShardKey)
	}
	if err == nil && a.Durable {
		err = s.syncAt(a.Epoch, []*shardtable.Shard{sh})
	}
	return err
}

// checkHeader does the checks that need no shard state: the header is valid, fits the payload's
// length, and belongs to this cell and to the request's shard and epoch.
func (s *Store) checkHeader(a *Append) (*stripe.Header, error) {
	h, n, err := stripe.Decode(a.Header)
	if err != nil {
		return nil, err
	}
	key := layout.ShardKey{Segment: h.Segment, Shard: h.Shard}
	switch {
	case n != len(a.Header):
		return nil, errs.New(errs.Corrupt, "", "%d bytes after the header", len(a.Header)-n)
	case h.Cell != s.super.Load().Cell:
		return nil, errs.New(errs.WrongCell, "", "the header is of cell %x", uint64(h.Cell))
	case key != a.Ref.ShardKey:
		return nil, errs.New(errs.Corrupt, "", "the header is of shard %v", key)
	case h.Epoch != a.Epoch:
		return nil, errs.New(errs.InvalidArgument, "", "the header is of epoch %d, the append of %d", h.Epoch, a.Epoch)
	case len(a.Sums) > 0 && len(a.Sums) != len(a.Payload)/layout.BlockSize:
		return nil, errs.New(errs.InvalidArgument, "", "%d checksums for %d bytes", len(a.Sums), len(a.Payload))
	case len(a.Hashes) > 0 && len(a.Hashes) != len(a.Payload)/layout.BlockSize:
		return nil, errs.New(errs.InvalidArgument, "", "%d hashes for %d bytes", len(a.Hashes), len(a.Payload))
	case len(a.Payload) != int(h.Shape.Unit):
		return nil, errs.New(errs.Corrupt, "", "payload of %d bytes, the header says %d", len(a.Payload), h.Shape.Unit)
	}
	return h, nil
}

// checkPayload checks that the unit arrived as the writer encoded it. It replaces a.Hashes with
// hashes that the store may keep.
func (s *Store) checkPayload(a *Append, h *stripe.Header) error {
	refuse := func(block int, err error) error {
		at := blocksum.Place{ShardKey: a.Ref.ShardKey, Offset: h.Offset}.Plus(block)
		mismatch.Found.Record(s.logger, mismatch.Event{Cause: mismatch.Transient, At: at, Detail: "refused an append: " + err.Error()})
		return err
	}
	for i, want := range h.UnitCRCs(h.Shard) {
		if a.sum(i) != want {
			return refuse(i, errs.New(errs.Corrupt, "", "stripe %d: block %d of the payload: checksum differs", h.Seq, i))
		}
	}
	if len(a.Hashes) > 0 {
		a.Hashes = slices.Clone(a.Hashes)
	} else {
		a.Hashes = blocksum.AppendHashes(make([]uint32, 0, h.Shape.UnitBlocks()), a.Payload)
	}
	if a.Digest != 0 && a.Digest != blocksum.Digest(a.Hashes) {
		return refuse(0, errs.New(errs.Corrupt, "", "stripe %d: the payload does not have the writer's block hashes", h.Seq))
	}
	return nil
}

// sum returns the checksum of a block of the payload.
func (a *Append) sum(block int) uint32 {
	if len(a.Sums) > 0 {
		return a.Sums[block]
	}
	return stripe.BlockCRC(a.Payload[block*layout.BlockSize : (block+1)*layout.BlockSize])
}

// appendSmall keeps the unit in memory until the next sync writes it to the log.
func (s *Store) appendSmall(sh *shardtable.Shard, a *Append, h *stripe.Header, n int64) error {
	r := s.pool.Get(n)
	at := copy(r.Bytes[format.LogHeadLen:], a.Header) + format.LogHeadLen
	at += copy(r.Bytes[at:], a.Payload)
	clear(r.Bytes[at:])
	s.dev.Copies.Add(1)
	s.dev.Copied.Add(uint64(len(a.Payload)))
	r.Ref, r.Flow = a.Ref, a.Flow
	r.Head = format.LogHead{Key: a.Ref.ShardKey, Generation: a.Ref.Generation, Seq: h.Seq, Offset: h.Offset,
		Header: uint32(len(a.Header)), Payload: h.Shape.Unit, HeaderCRC: format.LogSum(a.Header, a.Payload), Incarnation: s.Incarnation()}
	e := shardtable.Entry{Offset: h.Offset, Seq: h.Seq, Unit: h.Shape.Unit, HeaderLen: uint32(len(a.Header)), State: shardtable.Written, Record: r, Hashes: a.Hashes}
	repeat, err := s.admit(sh, a, h, e)
	if repeat || err != nil {
		s.pool.Put(r)
		return err
	}
	s.pending.Add(n)
	return nil
}

// appendLarge writes the unit to the data file.
func (s *Store) appendLarge(sh *shardtable.Shard, a *Append, h *stripe.Header) error {
	file, err := s.files.Acquire(datafile.Name{Key: a.Ref.ShardKey, Generation: a.Ref.Generation})
	if err != nil {
		return err
	}
	defer s.files.Release(file)
	e := shardtable.Entry{Offset: h.Offset, Seq: h.Seq, Unit: h.Shape.Unit, HeaderLen: uint32(len(a.Header)), State: shardtable.Writing,
		Large: bytes.Clone(a.Header), Hashes: a.Hashes}
	repeat, err := s.admit(sh, a, h, e)
	if repeat || err != nil {
		return err
	}
	r := s.table.Row(sh.Slot)
	if err = file.Extend(int64(r.LengthBytes())); err == nil {
		err = datafile.WriteUnit(file, a.Payload, int64(h.Offset), a.Turns)
	}
	if plantedbug.Is(plantedbug.MisdirectedWrite) && err == nil && h.Shard == 0 && h.Shape.UnitBlocks() > 1 {
		err = datafile.WriteUnit(file, a.Payload[:layout.BlockSize], int64(h.Offset)+layout.BlockSize, nil)
	}
	if err != nil {
		// No stripe covers a partly written unit, so its range must read as zeros (I8 in doc.go).
		_ = file.PunchHole(int64(h.Offset), int64(h.Shape.Unit))
	}
	s.finishWrite(sh, h, file, err)
	return err
}

// finishWrite marks a large entry Written, or drops it if the write failed.
func (s *Store) finishWrite(sh *shardtable.Shard, h *stripe.Header, file *datafile.File, err error) {
	sh.Mu.Lock()
	defer sh.Mu.Unlock()
	i, _ := sh.Search(h.Offset, h.Seq)
	if err != nil {
		sh.Drop(func(e *shardtable.Entry) bool { return e.Offset == h.Offset && e.Seq == h.Seq })
	} else {
		sh.Entries[i].State = shardtable.Written
	}
	if sh.Dirty == nil {
		s.files.Retain(file)
		sh.Dirty = file
	}
	sh.Inflight--
	sh.Changed.Broadcast()
}
