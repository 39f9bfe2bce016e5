package index

import (
	"github.com/cockroachdb/pebble/v2"

	"strake/chunkd/format"
	"strake/internal/errs"
	"strake/internal/layout"
)

// SeekCovering moves to the last non-empty stripe that begins at or before off, or else to the first stripe after
// off.
func SeekCovering(it Iterator, key layout.ShardKey, off layout.ShardOffset) (ok bool, err error) {
	after := format.AppendStripeKey(make([]byte, 0, 32), format.KindStripe, key, off+1, 0)
	for ok = it.SeekLT(after); ok; ok = it.Prev() {
		v, err := RecordView(it)
		if err != nil {
			return false, err
		}
		if v.Unit > 0 {
			return true, nil
		}
	}
	return it.SeekGE(after), nil
}

// RecordView reads the stripe record at an iterator and checks that it matches its key.
func RecordView(it Iterator) (Record, error) {
	value, err := it.ValueAndErr()
	if err != nil {
		return Record{}, errs.As(err, errs.Corrupt, "read index")
	}
	key, offset, seq, ok := format.DecodeStripeKey(it.Key())
	if !ok {
		return Record{}, errs.New(errs.Corrupt, "read index", "stripe key %x", it.Key())
	}
	return CheckRecord(key, offset, seq, value)
}

// CheckRecord reads a stripe record and checks its identity.
func CheckRecord(key layout.ShardKey, offset layout.ShardOffset, seq layout.Seq, value []byte) (Record, error) {
	v, err := DecodeRecord(value)
	if err != nil {
		return Record{}, errs.Wrap(err, "stripe %d of shard %v", seq, key)
	}
	if v.Key() != key || v.Offset != offset || v.Seq != seq {
		return Record{}, errs.New(errs.Corrupt, "read index", "the record of stripe %d at %d of shard %v is another one's", seq, offset, key)
	}
	return v, nil
}

// SeekSeq moves to the first stripe whose seq is at least from. Keys are sorted by offset and seqs
// ascend with offsets (I4 in package store), so it does a binary search over offsets.
func SeekSeq(it Iterator, key layout.ShardKey, length layout.ShardOffset, from layout.Seq) (ok bool, err error) {
	seek := func(offset layout.ShardOffset, seq layout.Seq) (layout.ShardOffset, layout.Seq, bool) {
		if !it.SeekGE(format.AppendStripeKey(nil, format.KindStripe, key, offset, seq)) {
			return 0, 0, false
		}
		_, o, q, ok := format.DecodeStripeKey(it.Key())
		return o, q, ok
	}
	lo, hi := layout.ShardOffset(0), length+layout.BlockSize // the answer begins in [lo, hi)
	for hi-lo > layout.BlockSize {
		mid := lo + (hi-lo)/2/layout.BlockSize*layout.BlockSize
		if o, q, ok := seek(mid, 0); ok && q < from {
			lo = o
		} else {
			hi = mid
		}
	}
	if _, _, found := seek(lo, from); !found {
		return false, it.Error()
	}
	for ok = true; ok; ok = it.Next() {
		if _, _, q, _ := format.DecodeStripeKey(it.Key()); q >= from {
			break
		}
	}
	return ok, it.Error()
}

// PutShard adds a shard's record to a batch.
func PutShard(b *pebble.Batch, r *format.Shard) error {
	return b.Set(format.AppendShardKey(nil, format.KindShard, r.Key), r.AppendTo(nil), nil)
}
