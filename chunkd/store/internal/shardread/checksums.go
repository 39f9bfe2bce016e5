package shardread

import (
	"slices"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/crccache"
	"strake/chunkd/store/internal/index"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
)

// visitor receives a stripe's header, decoded and encoded. Both are valid only during the call.
type visitor func(v *format.View, header []byte)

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
	keep := func(v *format.View, header []byte) { list = append(list, found{v.Offset, slices.Clone(header)}) }
	for _, g := range ranges {
		if err := sh.Row.CheckRange(g); err != nil {
			return nil, err
		}
		if err := r.cover(&sh, g, keep, keep); err != nil {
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
		if dst, err = r.rangeCRCs(&sh, g, dst); err != nil {
			return dst, err
		}
	}
	return dst, nil
}

// rangeCRCs appends the checksums of one range. On a miss it caches those of every unit that it
// sees in the index: reading and verifying the header is nearly all that a miss costs.
func (r *Reader) rangeCRCs(sh *Pinned, g frame.ReadRange, dst []uint32) ([]uint32, error) {
	version := sh.Row.Version
	if dst, ok := r.Checksums.Append(dst, version, g); ok {
		return dst, nil
	}
	load, final := g, sh.Row.State == format.ShardFinalized
	if final { // its holes are permanent, so whole spans can be cached
		load = crccache.Widen(g)
	}
	crcs := make([]uint32, load.Length/layout.BlockSize)
	pending := func(v *format.View, _ []byte) { crccache.CopyCRCs(crcs, load.Offset, v) }
	err := r.cover(sh, load, pending, func(v *format.View, header []byte) {
		pending(v, header)
		r.Checksums.PutUnit(version, v)
	})
	if err != nil {
		return dst, err
	}
	if final {
		r.Checksums.Put(version, load.Offset, crcs)
	}
	return append(dst, crcs[(g.Offset-load.Offset)/layout.BlockSize:][:g.Length/layout.BlockSize]...), nil
}

// cover visits the headers of all stripes that overlap a range. It visits those in memory and in the log
// before the index, so a stripe that moves meanwhile may be visited twice but is never missed.
func (r *Reader) cover(sh *Pinned, g frame.ReadRange, pending, indexed visitor) error {
	end := g.Offset + layout.ShardOffset(g.Length)
	if sh.Active != nil {
		if err := coverEntries(sh.Active, g.Offset, end, pending); err != nil {
			return err
		}
	}
	return r.coverIndex(sh.Row.Key(), g.Offset, end, indexed)
}

func coverEntries(sh *shardtable.Shard, from, to layout.ShardOffset, visit visitor) error {
	var headers [][]byte
	var inLog []shardtable.Entry
	sh.Mu.Lock()
	for i := sh.FirstAt(from); i < len(sh.Entries) && sh.Entries[i].Offset < to; i++ {
		switch e := &sh.Entries[i]; {
		case e.Unit == 0 || e.State == shardtable.Writing:
		case e.InMemory():
			headers = append(headers, slices.Clone(e.HeaderBytes()))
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
		if header != nil { // else it moved: the index has it
			headers = append(headers, header)
		}
	}
	for _, h := range headers {
		v, err := format.ParseView(h)
		if err != nil {
			return err
		}
		visit(&v, h)
	}
	return nil
}

// LoggedHeader reads the header of a logged entry; nil when it moved to the index
// while it was read.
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
			visit(&v, it.Value())
		}
	}
	return err
}
