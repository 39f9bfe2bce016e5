package store

import (
	"cmp"
	"slices"

	"strake/chunkd/store/internal/index"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/layout"
)

// addDoubts adds a fenced shard's doubts to its stripe list, each with an error. A doubt is an index record
// that marks a stripe as once durable and now damaged.
func (s *Store) addDoubts(sh *shardtable.Shard, list []Fenced) ([]Fenced, error) {
	if !s.table.Row(sh.Slot).Doubts {
		return list, nil
	}
	err := s.index.DoubtsOf(sh.Ref.ShardKey, func(_ layout.ShardOffset, seq layout.Seq, _ uint32) error {
		list = append(list, Fenced{Seq: seq, Err: index.Doubtful(sh.Ref.ShardKey, seq)})
		return nil
	})
	slices.SortStableFunc(list, func(a, b Fenced) int { return cmp.Compare(a.Seq, b.Seq) })
	return list, err
}
