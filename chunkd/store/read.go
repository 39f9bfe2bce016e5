package store

import (
	"strake/chunkd/store/internal/shardread"
	"strake/proto/frame"
)

// Read concatenates the ranges into dst and returns the number of bytes. It sees unsynced units. A
// block that no stripe covers reads as zeros. The caller verifies the CRCs. Read verifies the
// hashes, and changes a wrong block so that it fails its CRC too. It returns
// Corrupt for a unit that is known to be damaged.
//
// It bypasses the read cache and the page cache, so scrubs and rebuilds see what the device has. A
// dst that is not aligned (vfs.AlignedBytes) costs a copy.
func (s *Store) Read(ref frame.ShardRef, ranges []frame.ReadRange, dst []byte) (int, error) {
	n, err := s.reader.Read(ref, ranges, dst)
	if err != nil {
		return 0, s.dev.WrapRead(err, "read shard %v", ref.ShardKey)
	}
	return n, nil
}

// Headers returns the encoded header of each stripe that overlaps the ranges, once, in offset order.
func (s *Store) Headers(ref frame.ShardRef, ranges []frame.ReadRange) ([][]byte, error) {
	headers, err := s.reader.Headers(ref, ranges)
	return headers, s.dev.WrapRead(err, "read headers of shard %v", ref.ShardKey)
}

// CRCs appends the checksum of each block of the ranges to dst; a block that no
// stripe covers has 0. The checksums come from headers whose own checksum and
// identity were verified.
func (s *Store) CRCs(ref frame.ShardRef, ranges []frame.ReadRange, dst []uint32) ([]uint32, error) {
	dst, err := s.reader.CRCs(ref, ranges, dst)
	if err != nil {
		return dst, s.dev.WrapRead(err, "read checksums of shard %v", ref.ShardKey)
	}
	return dst, nil
}

// Source is a shard that is open for one request, for a caller that does the device reads itself.
// The zero value is closed.
type Source = shardread.Source

// OpenSource opens src for reading the ranges. It finds their sums, which the caller must check.
// If checksums is set, it caches the sums, and lets src use the read cache. It may wait for the device, to open
// the data file or to read the index. Its errors are those of Read and CRCs.
func (s *Store) OpenSource(src *Source, ref frame.ShardRef, ranges []frame.ReadRange, checksums bool) error {
	if err := s.reader.Open(src, ref, ranges, checksums); err != nil {
		return s.dev.WrapRead(err, "read shard %v", ref.ShardKey)
	}
	return nil
}

// TryOpenSource is OpenSource for a caller that must not wait. It returns false where OpenSource
// might wait or fail.
func (s *Store) TryOpenSource(src *Source, ref frame.ShardRef, ranges []frame.ReadRange, checksums bool) bool {
	return s.reader.TryOpen(src, ref, ranges, checksums)
}
