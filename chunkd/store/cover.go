package store

import (
	"slices"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/crccache"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/index"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
)

// Headers gives the encoded headers of the stripes that have bytes in the
// ranges, ascending by offset, each once.
func (s *Store) Headers(ref frame.ShardRef, ranges []frame.ReadRange) ([][]byte, error) {
	r, file, sh, err := s.openRead(ref)
	if err != nil {
		return nil, device.WrapRead(err, "read headers of shard %v", ref.ShardKey)
	}
	defer s.closeRead(file, sh)
	type found struct {
		offset layout.ShardOffset
		header []byte
	}
	var list []found
	for _, g := range ranges {
		err := r.CheckRange(g)
		if err == nil {
			err = s.cover(sh, ref, g, func(v *format.View, header []byte) {
				list = append(list, found{v.Offset, slices.Clone(header)})
			})
		}
		if err != nil {
			return nil, device.WrapRead(err, "read headers of shard %v", ref.ShardKey)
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

// CRCs appends the checksum of each block of the ranges to dst; a block that no
// stripe covers has 0. The checksums come from headers whose own checksum and
// identity were verified.
func (s *Store) CRCs(ref frame.ShardRef, ranges []frame.ReadRange, dst []uint32) ([]uint32, error) {
	r, file, sh, err := s.openRead(ref)
	if err != nil {
		return dst, device.WrapRead(err, "read checksums of shard %v", ref.ShardKey)
	}
	defer s.closeRead(file, sh)
	for _, g := range ranges {
		if err = r.CheckRange(g); err != nil {
			break
		}
		if r.State == format.ShardFinalized {
			dst, err = s.cachedCRCs(ref, g, dst)
		} else {
			dst, err = s.rangeCRCs(sh, ref, g, dst)
		}
		if err != nil {
			break
		}
	}
	if err != nil {
		return dst, device.WrapRead(err, "read checksums of shard %v", ref.ShardKey)
	}
	return dst, nil
}

// rangeCRCs reads the checksums of one range from the headers.
func (s *Store) rangeCRCs(sh *shardtable.Shard, ref frame.ShardRef, g frame.ReadRange, dst []uint32) ([]uint32, error) {
	at := len(dst)
	for range g.Length / layout.BlockSize {
		dst = append(dst, 0)
	}
	return dst, s.cover(sh, ref, g, func(v *format.View, _ []byte) { crccache.CopyCRCs(dst[at:], g.Offset, v) })
}

// cover visits the headers of all stripes with bytes in a range. First those in
// memory and in the log, then the index: one that moves meanwhile is visited
// twice, never missed.
func (s *Store) cover(sh *shardtable.Shard, ref frame.ShardRef, g frame.ReadRange, visit func(v *format.View, header []byte)) error {
	end := g.Offset + layout.ShardOffset(g.Length)
	if sh != nil {
		if err := s.coverEntries(sh, g.Offset, end, visit); err != nil {
			return err
		}
	}
	return s.coverIndex(ref.ShardKey, g.Offset, end, visit)
}

func (s *Store) coverEntries(sh *shardtable.Shard, from, to layout.ShardOffset, visit func(v *format.View, header []byte)) error {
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
		header, err := s.loggedHeader(sh, &inLog[i])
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

// loggedHeader reads the header of a logged entry; nil when it moved to the index
// while it was read.
func (s *Store) loggedHeader(sh *shardtable.Shard, e *shardtable.Entry) ([]byte, error) {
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
func (s *Store) coverIndex(key layout.ShardKey, from, to layout.ShardOffset, visit func(v *format.View, header []byte)) (err error) {
	it, err := s.index.KeysOf(format.KindStripe, key)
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

// cachedCRCs is rangeCRCs for a finalized shard.
func (s *Store) cachedCRCs(ref frame.ShardRef, g frame.ReadRange, dst []uint32) ([]uint32, error) {
	block, end := uint32(g.Offset/layout.BlockSize), uint32((g.Offset+layout.ShardOffset(g.Length))/layout.BlockSize)
	for block < end {
		index := block / crccache.SpanBlocks
		var crcs [crccache.SpanBlocks]uint32
		if !s.crcs.Get(ref, index, &crcs) {
			if err := s.loadSpan(ref, index, &crcs); err != nil {
				return dst, err
			}
		}
		stop := min(end, (index+1)*crccache.SpanBlocks)
		dst = append(dst, crcs[block-index*crccache.SpanBlocks:stop-index*crccache.SpanBlocks]...)
		block = stop
	}
	return dst, nil
}

// loadSpan reads a span from the index. The other spans of its units are kept as well: their
// header is read and verified already, which is nearly all that a miss costs.
func (s *Store) loadSpan(ref frame.ShardRef, index uint32, crcs *[crccache.SpanBlocks]uint32) error {
	from := layout.ShardOffset(index) * crccache.SpanBytes
	err := s.coverIndex(ref.ShardKey, from, from+crccache.SpanBytes, func(v *format.View, _ []byte) {
		crccache.CopyCRCs(crcs[:], from, v)
		s.crcs.PutUnit(ref, v)
	})
	if err == nil {
		s.crcs.Put(ref, index, crcs)
	}
	return err
}
