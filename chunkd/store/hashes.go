package store

import (
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/index"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/layout"
	"strake/proto/blocksum"
)

// recordOf returns the value of a stripe record. It leaves the hashes out until the cell permits
// them, and raises the superblock's version before it first includes them (I12 in doc.go).
func (s *Store) recordOf(header []byte, hashes []uint32) ([]byte, error) {
	if !s.super.Load().BlockHashes {
		if s.opts.BlockHashes == nil || !s.opts.BlockHashes() {
			return header, nil
		}
		if err := s.changeSuperblock(func(sb *format.Superblock) { sb.BlockHashes = true }); err != nil {
			return nil, err
		}
	}
	return index.EncodeRecord(header, hashes), nil
}

// putEntry adds an entry's stripe record to a batch. payload is needed only for an entry that a replay
// restored. The log stores no hashes, because its records have a second checksum of their own.
func (s *Store) putEntry(b *pebble.Batch, key layout.ShardKey, e *shardtable.Entry, header, payload []byte) error {
	hashes := e.Hashes
	if hashes == nil {
		hashes = blocksum.AppendHashes(nil, payload)
	}
	value, err := s.recordOf(header, hashes)
	if err != nil {
		return err
	}
	return b.Set(format.AppendStripeKey(nil, format.KindStripe, key, e.Offset, e.Seq), value, nil)
}

// mergeHashes returns a unit's hashes, filling in any missing ones from its old record. A wrong block
// that a repair could not replace must keep the hash that exposes it.
func mergeHashes(u *Unit, old []byte) []uint32 {
	r, err := index.DecodeRecord(old)
	if err != nil || len(r.Header) == len(old) || !slices.Equal(r.Header, u.Header) {
		return u.Hashes
	}
	hashes := make([]uint32, r.Blocks())
	copy(hashes, u.Hashes)
	for i := range hashes {
		if hashes[i] == blocksum.NoHash {
			hashes[i] = r.Hash(i)
		}
	}
	return hashes
}
