package index

import (
	"context"
	"encoding/binary"
	"iter"
)

// Raw is a leaf record of a tree whose keys come from NumericKey. Value refers to a cached page,
// and must not be changed.
type Raw struct {
	Number int64
	Key    int64
	Value  []byte
}

const numericKeySize = 8

// NumericKey returns a key that sorts like n, which must not be negative.
func NumericKey(n int64) string { return string(binary.BigEndian.AppendUint64(nil, uint64(n))) }

func (c *cursor) readRaw(number int64) (Raw, error) {
	c.next()
	if len(c.key) != numericKeySize {
		return Raw{}, Damaged("the key of record %d is not a number", number)
	}
	return Raw{Number: number, Key: int64(binary.BigEndian.Uint64(c.key)), Value: c.value}, nil
}

// GetRaw is Get for a tree with numeric keys. It is fastest for consecutive numbers.
func (r *Reader) GetRaw(ctx context.Context, t Tree, numbers ...int64) ([]Raw, error) {
	leaves, err := r.leaves(ctx, t, numbers...)
	records := make([]Raw, len(leaves))
	var c cursor
	for i := 0; err == nil && i < len(leaves); i++ {
		follows := i > 0 && leaves[i] == leaves[i-1] && numbers[i] == numbers[i-1]+1
		if !follows {
			c = leaves[i].cursorAt(int(numbers[i] - leaves[i].first))
		}
		records[i], err = c.readRaw(numbers[i])
	}
	return records, err
}

// Floor returns, for each key, the last record whose key is not greater. Such a record must exist.
// Floor needs at most one round of reads for each level.
func (r *Reader) Floor(ctx context.Context, t Tree, keys ...int64) ([]Raw, error) {
	search := func(i int, pg *page) int {
		var key [numericKeySize]byte
		binary.BigEndian.PutUint64(key[:], uint64(keys[i]))
		return pg.search(key[:])
	}
	leaves, err := r.descend(ctx, t, len(keys), search)
	if err != nil {
		return nil, err
	}
	records := make([]Raw, len(keys))
	for i, leaf := range leaves {
		position := search(i, leaf)
		if position < 0 {
			return nil, Damaged("the key %d is not on page %d", keys[i], leaf.number)
		}
		c := leaf.cursorAt(position)
		if records[i], err = c.readRaw(leaf.first + int64(position)); err != nil {
			return nil, err
		}
	}
	return records, nil
}

// ScanRaw is Scan for a tree with numeric keys.
func (r *Reader) ScanRaw(ctx context.Context, t Tree, from, to int64) iter.Seq2[Raw, error] {
	return scan(ctx, r, t, from, to, (*cursor).readRaw)
}
