package store

import (
	"slices"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/index"
	"strake/chunkd/store/internal/shardread"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
)

// List gives the headers of durable stripes from a seq on, ascending, up to most
// bytes but at least one, and the seq to go on with (0: that was all). A header
// that can't be read is an error, never left out.
func (s *Store) List(ref frame.ShardRef, from layout.Seq, most int) (headers []byte, count int, next layout.Seq, err error) {
	l := lister{store: s, ref: ref, from: from, most: most}
	if err := l.run(); err != nil {
		return nil, 0, 0, device.WrapRead(err, "list shard %v from seq %d", ref.ShardKey, from)
	}
	return l.headers, l.count, l.next, nil
}

// lister merges what is in the log with the index. The log's share is taken
// first, so that a stripe that moves meanwhile is in both, never in none.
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
	if l.sh = sh; sh != nil {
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
		var v format.View
		if ok {
			if v, err = index.RecordView(it); err != nil {
				return err
			}
		}
		switch {
		case len(l.logged) > 0 && (!ok || l.logged[0].Seq <= v.Seq):
			ok, more, err = l.fromLog(ok, &v, it)
		case ok:
			more = l.add(v.Seq, it.Value())
			ok = it.Next()
		default:
			return nil
		}
	}
	return err
}

// fromLog adds the next stripe of the log. One that moved away is looked for in
// the index anew, as it may be younger than the iterator.
func (l *lister) fromLog(ok bool, v *format.View, it index.Iterator) (stillOK, more bool, err error) {
	e := &l.logged[0]
	if ok && e.Seq == v.Seq {
		ok = it.Next() // in both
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
	header, ok, err := s.index.Get(format.AppendStripeKey(nil, format.KindStripe, key, e.Offset, e.Seq))
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, index.Doubtful(key, e.Seq)
	}
	_, err = index.CheckRecord(key, e.Offset, e.Seq, header)
	return header, err
}

// add takes a header into the answer; false when it is full.
func (l *lister) add(seq layout.Seq, header []byte) bool {
	if l.count > 0 && len(l.headers)+len(header) > l.most {
		l.next = seq
		return false
	}
	l.headers = append(l.headers, header...)
	l.count++
	return true
}
