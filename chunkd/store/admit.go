package store

import (
	"bytes"
	"slices"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/index"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/stripe"
)

// admit validates a stripe and adds its entry to the shard, under sh.Mu. repeat reports that the
// shard already has an identical stripe. A Writing entry counts as in flight until finishWrite.
func (s *Store) admit(sh *shardtable.Shard, a *Append, h *stripe.Header, e shardtable.Entry) (repeat bool, err error) {
	sh.Mu.Lock()
	defer sh.Mu.Unlock()
	for {
		if err := s.mayAppend(sh, a.Epoch, h); err != nil {
			return false, err
		}
		if sh.Exclusive {
			// Reject the append now. Waiting would end in the same error, and could deadlock:
			//   1. This append may hold the device's dispatch slot.
			//   2. A sync, move or other append that is in flight on the shard may be waiting for that slot.
			//   3. The fence, finalize or delete waits for everything in flight on the shard.
			return false, errs.New(errs.Sealed, "", "the shard is being ended and takes no more appends")
		}
		i, found := sh.Search(e.Offset, e.Seq)
		if found && sh.Entries[i].State == shardtable.Writing {
			sh.Changed.Wait() // then search again, because the first write may have failed
			continue
		}
		if found {
			return true, s.sameHeader(&sh.Entries[i], a.Header)
		}
		if repeat, err := s.fits(sh, i, a, e); repeat || err != nil {
			return repeat, err
		}
		sh.Entries = slices.Insert(sh.Entries, i, e)
		if e.State == shardtable.Writing {
			sh.Inflight++
		}
		return false, nil
	}
}

// mayAppend checks the stripe against the shard's row. The caller holds sh.Mu, so that a fence
// cannot be raised between this check and the insertion of the entry.
func (s *Store) mayAppend(sh *shardtable.Shard, epoch layout.Epoch, h *stripe.Header) error {
	if sh.Gone {
		return shardtable.GoneError(sh.Ref)
	}
	r := s.table.Row(sh.Slot)
	switch {
	case epoch < r.MinEpoch():
		return staleEpoch(&r, epoch)
	case r.State != format.ShardOpen || r.Fence != 0:
		return errs.New(errs.Sealed, "", "the shard is %v and takes no more appends", State(r.State))
	case h.Volume != r.Volume || h.Geometry != r.Geometry:
		return errs.New(errs.Corrupt, "", "the header is of volume %d, geometry %v; the shard of %d, %v", h.Volume, h.Geometry, r.Volume, r.Geometry)
	case h.End() > layout.ShardOffset(r.Length)*layout.BlockSize:
		return errs.New(errs.OutOfRange, "", "the unit ends at %d, the shard at %d", h.End(), int64(r.Length)*layout.BlockSize)
	}
	return nil
}

func staleEpoch(r *shardtable.Row, epoch layout.Epoch) error {
	return errs.New(errs.StaleEpoch, "", "epoch %d is over: shard %v answers to %d and above", epoch, r.Key(), r.MinEpoch())
}

// fits checks that stripes do not overlap, and that their offsets ascend with their seqs (I4 in doc.go).
// This lets an index that is sorted by offset be listed by seq. i is e's insertion point in sh.Entries.
//
// Only a late stripe, one that precedes the index's tail, is looked up in the index. sh.Mu stays
// held during that I/O, so that a conflicting stripe cannot be admitted meanwhile.
func (s *Store) fits(sh *shardtable.Shard, i int, a *Append, e shardtable.Entry) (repeat bool, err error) {
	if i > 0 && !inOrder(sh.Entries[i-1].Offset, sh.Entries[i-1].End(), sh.Entries[i-1].Seq, e.Offset, e.Seq) ||
		i < len(sh.Entries) && !inOrder(e.Offset, e.End(), e.Seq, sh.Entries[i].Offset, sh.Entries[i].Seq) {
		return false, misplaced(&e)
	}
	if !sh.TailKnown {
		if err := s.loadTail(sh); err != nil {
			return false, err
		}
	}
	if e.Offset >= sh.TailEnd && e.Seq > sh.TailSeq {
		return false, nil
	}
	return s.fitsIndex(sh.Ref.ShardKey, a.Header, &e)
}

// inOrder reports whether a stripe at (offset, end, seq) may precede one at (next, nextSeq).
func inOrder(offset, end layout.ShardOffset, seq layout.Seq, next layout.ShardOffset, nextSeq layout.Seq) bool {
	return end <= next && seq < nextSeq && offset <= next
}

func misplaced(e *shardtable.Entry) error {
	return errs.New(errs.Conflict, "", "stripe %d at %d: another stripe has this place or this seq", e.Seq, e.Offset)
}

// loadTail caches the end and seq of the shard's last indexed stripe. The caller holds sh.Mu. It
// runs once while a shard is active, and again if putRecords invalidates the tail.
func (s *Store) loadTail(sh *shardtable.Shard) error {
	it, err := s.index.KeysOf(format.KindStripe, sh.Ref.ShardKey)
	if err != nil {
		return err
	}
	if it.Last() {
		v, err := index.RecordView(it)
		if err != nil {
			_ = it.Close()
			return err
		}
		sh.TailEnd, sh.TailSeq = v.End(), v.Seq
	}
	sh.TailKnown = true
	return errs.As(it.Close(), errs.Corrupt, "read index")
}

// fitsIndex is like fits, but checks against the stripes in the index.
func (s *Store) fitsIndex(key layout.ShardKey, header []byte, e *shardtable.Entry) (repeat bool, err error) {
	it, err := s.index.KeysOf(format.KindStripe, key)
	if err != nil {
		return false, err
	}
	defer func() {
		if e := it.Close(); e != nil && err == nil {
			err = errs.As(e, errs.Corrupt, "read index")
		}
	}()
	if it.SeekGE(format.AppendStripeKey(nil, format.KindStripe, key, e.Offset, e.Seq)) {
		v, err := index.RecordView(it)
		if err != nil {
			return false, err
		}
		if v.Offset == e.Offset && v.Seq == e.Seq {
			return sameBytes(v.Header, header)
		}
		if !inOrder(e.Offset, e.End(), e.Seq, v.Offset, v.Seq) {
			return false, misplaced(e)
		}
	}
	if it.SeekLT(format.AppendStripeKey(nil, format.KindStripe, key, e.Offset, e.Seq)) {
		v, err := index.RecordView(it)
		if err != nil {
			return false, err
		}
		if !inOrder(v.Offset, v.End(), v.Seq, e.Offset, e.Seq) {
			return false, misplaced(e)
		}
	}
	return false, nil
}

// sameHeader returns Conflict unless header equals the entry's. A header names its epoch and seq, which
// a writer gives to only one stripe, so an equal header means a retry.
func (s *Store) sameHeader(e *shardtable.Entry, header []byte) error {
	if e.InMemory() {
		_, err := sameBytes(e.HeaderBytes(), header)
		return err
	}
	stored, _, err := s.readLogged(e)
	if err != nil {
		return err
	}
	_, err = sameBytes(stored, header)
	return err
}

func sameBytes(stored, header []byte) (repeat bool, err error) {
	if !bytes.Equal(stored, header) {
		return false, errs.New(errs.Conflict, "", "the shard has another stripe with this seq and place")
	}
	return true, nil
}
