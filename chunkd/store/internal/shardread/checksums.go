package shardread

import (
	"slices"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/crccache"
	"strake/chunkd/store/internal/index"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/blocksum"
	"strake/proto/frame"
)

// visitor receives a stripe's record, which is valid only during the call, and whether it is in the index.
type visitor func(r *index.Record, indexed bool) error

// Headers returns the encoded headers of the stripes with bytes in the ranges, by offset.
func (r *Reader) Headers(ref frame.ShardRef, ranges []frame.ReadRange) ([][]byte, error) {
	sh, err := r.Pin(ref)
	if err != nil {
		return nil, err
	}
	defer r.Unpin(sh)
	type found struct {
		offset layout.ShardOffset
		header []byte
	}
	var list []found
	keep := func(r *index.Record, _ bool) error {
		list = append(list, found{r.Offset, slices.Clone(r.Header)})
		return nil
	}
	for _, g := range ranges {
		if err := sh.Row.CheckRange(g); err != nil {
			return nil, err
		}
		if err := r.cover(&sh, g, keep); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(list, func(a, b found) int { return int(a.offset - b.offset) })
	list = slices.CompactFunc(list, func(a, b found) bool { return a.offset == b.offset })
	headers := make([][]byte, len(list))
	for i := range list {
		headers[i] = list[i].header
	}
	return headers, nil
}

// fewSums is the number of block sums that a read can hold without allocating memory.
const fewSums = 64

// CRCs appends the checksum of each block of the ranges to dst.
func (r *Reader) CRCs(ref frame.ShardRef, ranges []frame.ReadRange, dst []uint32) ([]uint32, error) {
	sh, err := r.Pin(ref)
	if err != nil {
		return dst, err
	}
	defer r.Unpin(sh)
	for _, g := range ranges {
		if err := sh.Row.CheckRange(g); err != nil {
			return dst, err
		}
		var few [fewSums]blocksum.Sum
		sums, err := r.rangeSums(&sh, g, few[:0], true)
		if err != nil {
			return dst, err
		}
		dst = appendCRCs(dst, sums)
	}
	return dst, nil
}

// rangeSums appends the sums of one range. On a miss with keep set, it caches the sums of every unit that
// it sees in the index, because reading and verifying the header is nearly the whole cost of a miss. Scrubs
// and rebuilds read each block only once, so they do not set keep.
func (r *Reader) rangeSums(sh *Pinned, g frame.ReadRange, dst []blocksum.Sum, keep bool) ([]blocksum.Sum, error) {
	version := sh.Row.Version
	if dst, ok := r.Checksums.Append(dst, version, g); ok {
		return dst, nil
	}
	load := g
	if wide := crccache.Widen(g); keep && sh.filed(wide) {
		load = wide
	}
	sums := make([]blocksum.Sum, load.Length/layout.BlockSize)
	indexedEnd := load.Offset // the index has a stripe for every block up to here
	err := r.cover(sh, load, func(record *index.Record, indexed bool) error {
		unit, err := record.Sums()
		if err != nil {
			return err
		}
		from := max(load.Offset, record.Offset)
		copy(sums[(from-load.Offset)/layout.BlockSize:], unit[(from-record.Offset)/layout.BlockSize:])
		if keep && indexed {
			r.Checksums.PutUnit(version, record.Offset, unit)
		}
		if indexed && from == indexedEnd {
			indexedEnd = record.End()
		}
		return nil
	})
	if err != nil {
		return dst, err
	}
	// A hole is permanent only in a finalized shard.
	final := sums
	if sh.Row.State != format.ShardFinalized {
		final = sums[:min(len(sums), int((indexedEnd-load.Offset)/layout.BlockSize))]
	}
	if keep {
		r.Checksums.PutUnit(version, load.Offset, final)
	}
	return append(dst, sums[(g.Offset-load.Offset)/layout.BlockSize:][:g.Length/layout.BlockSize]...), nil
}

func appendCRCs(dst []uint32, sums []blocksum.Sum) []uint32 {
	for _, s := range sums {
		dst = append(dst, s.CRC)
	}
	return dst
}

// cover visits the headers of all stripes that overlap a range. It visits those in memory and in the log
// before the index, so a stripe that moves meanwhile may be visited twice but is never missed.
func (r *Reader) cover(sh *Pinned, g frame.ReadRange, visit visitor) error {
	end := g.Offset + layout.ShardOffset(g.Length)
	if sh.Active != nil {
		if err := coverEntries(sh.Active, g.Offset, end, visit); err != nil {
			return err
		}
	}
	return r.coverIndex(sh.Row.Key(), g.Offset, end, visit)
}

func coverEntries(sh *shardtable.Shard, from, to layout.ShardOffset, visit visitor) error {
	var values [][]byte
	var inLog []shardtable.Entry
	sh.Mu.Lock()
	for i := sh.FirstAt(from); i < len(sh.Entries) && sh.Entries[i].Offset < to; i++ {
		switch e := &sh.Entries[i]; {
		case e.Unit == 0 || e.State == shardtable.Writing:
		case e.InMemory():
			values = append(values, index.EncodeRecord(slices.Clone(e.HeaderBytes()), e.Hashes))
		default:
			inLog = append(inLog, *e)
		}
	}
	sh.Mu.Unlock()
	for i := range inLog {
		header, err := LoggedHeader(sh, &inLog[i])
		if err != nil {
			return err
		}
		if header != nil { // nil means that the stripe has moved to the index
			values = append(values, header)
		}
	}
	for _, value := range values {
		record, err := index.DecodeRecord(value)
		if err != nil {
			return err
		}
		if err := visit(&record, false); err != nil {
			return err
		}
	}
	return nil
}

// LoggedHeader reads the header of a logged entry. It returns nil if the entry moved to the index during the read.
func LoggedHeader(sh *shardtable.Shard, e *shardtable.Entry) ([]byte, error) {
	header := make([]byte, e.HeaderLen)
	_, err := e.File.File.ReadAt(header, e.Pos+format.LogHeadLen)
	if err == nil {
		_, err = index.CheckRecord(sh.Ref.ShardKey, e.Offset, e.Seq, header)
	}
	if err == nil {
		return header, nil
	}
	sh.Mu.Lock()
	defer sh.Mu.Unlock()
	i, found := sh.Search(e.Offset, e.Seq)
	if !found || sh.Entries[i].LSN != e.LSN {
		return nil, nil
	}
	return nil, err
}

// coverIndex visits the stripes in the index with bytes in [from, to).
func (r *Reader) coverIndex(key layout.ShardKey, from, to layout.ShardOffset, visit visitor) (err error) {
	it, err := r.Index.KeysOf(format.KindStripe, key)
	if err != nil {
		return err
	}
	defer func() {
		if e := it.Close(); e != nil && err == nil {
			err = errs.As(e, errs.Corrupt, "read index")
		}
	}()
	ok, err := index.SeekCovering(it, key, from)
	for ; ok && err == nil; ok = it.Next() {
		v, err := index.RecordView(it)
		if err != nil {
			return err
		}
		if v.Offset >= to {
			break
		}
		if v.Unit > 0 && v.End() > from {
			if err := visit(&v, true); err != nil {
				return err
			}
		}
	}
	return err
}
