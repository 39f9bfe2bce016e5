package shardread

import (
	"cmp"
	"math"
	"sync/atomic"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/datafile"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/proto/blocksum"
	"strake/proto/frame"
)

// Source is a shard that is open for one request. No method waits for the device, and all but
// Close are safe for concurrent use. A Source may be reused after Close.
type Source struct {
	// CRCs has the checksum of each block of the request's ranges, if they were asked for. It
	// stays valid after Close.
	CRCs []uint32
	// Sums has the sums of the same blocks, and stays valid too. It is empty only if the caller did not ask
	// for checksums and some of them are unreadable.
	Sums []blocksum.Sum
	// Revision is the shard's revision before any block was read.
	Revision blocksum.Revision

	reader *Reader
	row    shardtable.Row
	file   *datafile.File     // nil if the Source is closed
	filed  layout.ShardOffset // the data file has the request's bytes below this offset
	cached bool               // the read cache may be used
}

// allFiled is Source.filed if the data file has all the bytes.
const allFiled = layout.ShardOffset(math.MaxInt64)

// CacheCounters count the bytes that were looked up in the read cache.
type CacheCounters struct{ Hit, Missed atomic.Uint64 }

// Open opens src, and may wait for the device.
func (r *Reader) Open(src *Source, ref frame.ShardRef, ranges []frame.ReadRange, checksums bool) error {
	sh, err := r.Pin(ref)
	if err != nil {
		return err
	}
	defer r.Unpin(sh)
	sums, filed, readable := src.Sums[:0], allFiled, true
	for _, g := range ranges {
		if err := r.check(&sh.Row, g); err != nil {
			return err
		}
		// Get the sums before checking whether the file has the bytes. Otherwise a small unit that arrives
		// between the two steps would be read from the file, which does not have it yet.
		sums, err = r.rangeSums(&sh, g, sums, checksums)
		if err != nil && checksums {
			return err
		}
		readable = readable && err == nil
		if !sh.filed(g) {
			filed = min(filed, g.Offset)
		}
	}
	if !readable {
		sums = sums[:0]
	}
	src.describe(&sh.Row, sums, checksums)
	r.Files.Retain(sh.file)
	src.reader, src.file, src.filed = r, sh.file, filed
	return nil
}

// describe sets the fields that do not depend on the data file.
func (s *Source) describe(row *shardtable.Row, sums []blocksum.Sum, checksums bool) {
	s.row, s.Revision, s.Sums, s.CRCs, s.cached = *row, row.Revision, sums, s.CRCs[:0], checksums
	if checksums {
		s.CRCs = appendCRCs(s.CRCs, sums)
	}
}

// TryOpen opens src if the data file is open and the checksums are cached. Checksums are cached
// only for stripes in the index, so the data file has their bytes.
func (r *Reader) TryOpen(src *Source, ref frame.ShardRef, ranges []frame.ReadRange, checksums bool) bool {
	_, row, err := r.Table.Find(ref)
	if cmp.Or(err, r.Device.Err()) != nil || row.Doubts {
		return false
	}
	sums := src.Sums[:0]
	for _, g := range ranges {
		ok := row.CheckRange(g) == nil
		if ok {
			sums, ok = r.Checksums.Append(sums, row.Version, g)
		}
		if !ok {
			return false
		}
	}
	src.describe(&row, sums, checksums)
	src.reader, src.filed = r, allFiled
	src.file = r.Files.Share(datafile.Name{Key: row.Key(), Generation: row.Generation})
	return src.file != nil
}

// Filed reports whether n of the request's bytes can be read from File. Otherwise they may still be in memory or in
// the append log, and the caller uses the store's Read. Those units lie at the end of a shard.
func (s *Source) Filed(off layout.ShardOffset, n int) bool {
	return s.file != nil && off+layout.ShardOffset(n) <= s.filed
}

// File returns the data file, to be read with direct I/O where Filed allows it.
func (s *Source) File() vfs.File {
	return device.Unguarded(s.file.File)
}

// Check processes the result of a read from File into p. It zeroes what lies past the end of the file,
// and returns the store's error for the read. After an EIO it waits for the device.
func (s *Source) Check(p []byte, n int, err error) error {
	s.reader.Device.Read.Add(uint64(n))
	if err = cmp.Or(s.reader.Device.Err(), zeroPastEnd(p, n, err)); err != nil {
		return s.reader.Device.WrapRead(err, "read shard %v", s.row.Key())
	}
	return nil
}

// Cached fills dst from the read cache, and reports whether all of it was there.
func (s *Source) Cached(off layout.ShardOffset, dst []byte) bool {
	if !s.cached || !s.Filed(off, len(dst)) {
		return false
	}
	if !s.reader.Cache.Get(s.row.Version, off, dst) {
		s.reader.Counters.Missed.Add(uint64(len(dst)))
		return false
	}
	s.reader.Counters.Hit.Add(uint64(len(dst)))
	return true
}

// Offer presents bytes that were read from File to the read cache. first is the index in Sums of
// their first block. Only blocks that match their checksums are kept, so the cache never holds the result
// of a bad read, or a block that has not been written yet.
func (s *Source) Offer(off layout.ShardOffset, data []byte, first int) {
	if !s.cached || !s.Filed(off, len(data)) {
		return
	}
	s.reader.Cache.Offer(s.row.Version, off, data, func(i int) bool {
		sum, block := s.Sums[first+i], data[i*layout.BlockSize:][:layout.BlockSize]
		if sum.IsHole() {
			return s.row.State == format.ShardFinalized && [layout.BlockSize]byte(block) == [layout.BlockSize]byte{}
		}
		return sum.Matches(block, blocksum.Place{ShardKey: s.row.Key(), Offset: off}.Plus(i))
	})
}

// Close releases the data file.
func (s *Source) Close() {
	if s.file != nil {
		s.reader.Files.ReleaseAsync(s.file)
	}
	s.reader, s.file = nil, nil
}
