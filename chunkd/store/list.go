package store

import (
	"slices"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/index"
	"strake/chunkd/store/internal/shardread"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
)

// List returns the headers of durable stripes in seq order, starting at from. It returns up to most
// bytes, but at least one header. next is the seq to continue with, or 0 at the end. An unreadable
// header is an error; it is never skipped.
func (s *Store) List(ref frame.ShardRef, from layout.Seq, most int) (headers []byte, count int, next layout.Seq, err error) {
	l := lister{store: s, ref: ref, from: from, most: most}
	if err := l.run(); err != nil {
		return nil, 0, 0, s.dev.WrapRead(err, "list shard %v from seq %d", ref.ShardKey, from)
	}
	return l.headers, l.count, l.next, nil
}

// lister merges the stripes in the log with those in the index. It collects the logged stripes
// first, so a stripe that moves meanwhile may be seen twice but is never missed.
type lister struct {
	store *Store
	ref   frame.ShardRef
	from  layout.Seq
	most  int

	sh      *shardtable.Shard
	logged  []shardtable.Entry
	headers []byte
	count   int
	next    layout.Seq
}

func (l *lister) run() error {
	open, err := l.store.reader.Pin(l.ref)
	if err != nil {
		return err
	}
	defer l.store.reader.Unpin(open)
	r, sh := open.Row, open.Active
	if r.Flags&format.FlagDoubtful != 0 || r.Doubts {
		return incomplete("stripes that were durable may be missing from its list")
	}
	l.sh = sh
	if sh != nil {
		l.logged = sh.LoggedFrom(l.from)
	}
	it, err := l.store.index.KeysOf(format.KindStripe, l.ref.ShardKey)
	if err != nil {
		return err
	}
	err = l.merge(it, r.LengthBytes())
	if e := it.Close(); e != nil && err == nil {
		err = errs.As(e, errs.Corrupt, "read index")
	}
	return err
}

func (l *lister) merge(it index.Iterator, length layout.ShardOffset) error {
	ok, err := index.SeekSeq(it, l.ref.ShardKey, length, l.from)
	for more := true; more && err == nil; {
		var v index.Record
		if ok {
			if v, err = index.RecordView(it); err != nil {
				return err
			}
		}
		switch {
		case len(l.logged) > 0 && (!ok || l.logged[0].Seq <= v.Seq):
			ok, more, err = l.fromLog(ok, &v, it)
		case ok:
			more = l.add(v.Seq, v.Header)
			ok = it.Next()
		default:
			return nil
		}
	}
	return err
}

// fromLog adds the next logged stripe. If the stripe has moved, fromLog does a fresh index lookup,
// because its record may be newer than the iterator.
func (l *lister) fromLog(ok bool, v *index.Record, it index.Iterator) (stillOK, more bool, err error) {
	e := &l.logged[0]
	if ok && e.Seq == v.Seq {
		ok = it.Next() // the stripe is in both the log and the index
	}
	header := e.Large
	if header == nil {
		header, err = shardread.LoggedHeader(l.sh, e)
	}
	if err == nil && header == nil {
		header, err = l.store.indexedHeader(l.ref.ShardKey, e)
	}
	if err != nil {
		return ok, false, err
	}
	more = l.add(e.Seq, header)
	l.logged = slices.Delete(l.logged, 0, 1)
	return ok, more, nil
}

func (s *Store) indexedHeader(key layout.ShardKey, e *shardtable.Entry) ([]byte, error) {
	value, ok, err := s.index.Get(format.AppendStripeKey(nil, format.KindStripe, key, e.Offset, e.Seq))
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, index.Doubtful(key, e.Seq)
	}
	r, err := index.CheckRecord(key, e.Offset, e.Seq, value)
	return r.Header, err
}

// add appends a header to the result. It returns false if the header does not fit.
func (l *lister) add(seq layout.Seq, header []byte) bool {
	if l.count > 0 && len(l.headers)+len(header) > l.most {
		l.next = seq
		return false
	}
	l.headers = append(l.headers, header...)
	l.count++
	return true
}
