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

// admit decides, under the shard's lock, whether a stripe may enter, and enters
// it. repeat: an equal one is here already. An entry in state writing counts as
// in flight until landed.
func (s *Store) admit(sh *shardtable.Shard, a *Append, h *stripe.Header, e shardtable.Entry) (repeat bool, err error) {
	sh.Mu.Lock()
	defer sh.Mu.Unlock()
	for {
		if err := s.mayAppend(sh, a.Epoch, h); err != nil {
			return false, err
		}
		if sh.Exclusive {
			// To wait would end in the same answer. And who appends may have the device's
			// turn, for which those wait whom the fence, finalize or delete waits for.
			return false, errs.New(errs.Sealed, "", "the shard is being ended and takes no more appends")
		}
		i, found := sh.Search(e.Offset, e.Seq)
		if found && sh.Entries[i].State == shardtable.Writing {
			sh.Changed.Wait() // then look again: the first write may have failed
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

// mayAppend checks the stripe against the shard's row. Called with sh.mu held,
// so that no fence comes between this and the entry.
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

// fits checks order and place: stripes of a shard do not overlap, and their
// offsets ascend with their seqs (I4), which is what lets the index sort by
// offset and lists by seq. i is where e would stand among the entries.
//
// The index is asked only for a stripe that comes before the index's tail: a
// late one. That look-up is done with sh.mu held, so that no rival for the same
// place can pass meanwhile.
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

// ascend: a stripe at (offset, end, seq) may stand before one at (next, nextSeq).
func inOrder(offset, end layout.ShardOffset, seq layout.Seq, next layout.ShardOffset, nextSeq layout.Seq) bool {
	return end <= next && seq < nextSeq && offset <= next
}

func misplaced(e *shardtable.Entry) error {
	return errs.New(errs.Conflict, "", "stripe %d at %d: another stripe has this place or this seq", e.Seq, e.Offset)
}

// learnTail reads the end of what the index has. Called with sh.mu held, once in
// a shard's active life.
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

// fitsIndex is fits against the stripes in the index.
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
			return sameBytes(it.Value(), header)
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

// sameHeader tells whether an entry's header equals another: with its CRCs equal,
// so is the unit.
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
