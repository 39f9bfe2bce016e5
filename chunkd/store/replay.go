package store

import (
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/applog"
	"strake/chunkd/store/internal/index"
	"strake/chunkd/store/internal/shardtable"
)

// replay scans the log and restores the entries that are not in the index yet. It distinguishes
// three kinds of damage (see logrecord.go in package format):
//
//   - The last batch may be torn. Unless the index marks it durable, it is assumed never to have been
//     synced or acknowledged, and its damaged records are ignored.
//   - Any other damaged record was durable, so its stripe is marked as damaged; see putDoubt.
//   - Any other missing LSN was durable too, but its shard is unknown. All open shards become doubtful.
//
// Fenced shards are skipped, because the fence put all their stripes in the index.
func (s *Store) replay(mark format.Mark, b *pebble.Batch) error {
	records, err := s.log.Scan(mark.Freed)
	if err != nil {
		return err
	}
	durable, last := mark.Durable, mark.Durable
	for i := range records {
		durable = max(durable, records[i].Head.First-1)
		last = max(last, records[i].Head.LSN)
	}
	known := mark.Freed
	for i := range records {
		f := &records[i]
		if f.Head.LSN <= durable {
			known++
		}
		if f.Err != nil && f.Head.LSN > durable {
			continue // torn
		}
		if err := s.restore(f, b); err != nil {
			return err
		}
	}
	if known < durable {
		s.logger.Error("durable records are missing from the append log", "count", durable-known)
		if err := s.markAllDoubtful(b); err != nil {
			return err
		}
	}
	s.log.Resume(mark.Freed, durable, last)
	return nil
}

// restore recreates a record's entry, unless the index has the stripe or its shard is no longer open.
func (s *Store) restore(f *applog.Found, b *pebble.Batch) error {
	h := &f.Head
	i, ok := s.table.Lookup(h.Key)
	if !ok {
		return nil
	}
	r := s.table.Row(i)
	if r.Generation != h.Generation || r.State != format.ShardOpen || r.Fence != 0 {
		return nil
	}
	for _, kind := range [...]byte{format.KindStripe, format.KindDoubt} {
		if _, ok, err := s.index.Get(format.AppendStripeKey(nil, kind, h.Key, h.Offset, h.Seq)); ok || err != nil {
			return err
		}
	}
	sh, err := s.table.Pin(r.Ref())
	if err != nil {
		return err
	}
	defer s.table.Unpin(sh)
	e := shardtable.Entry{Offset: h.Offset, Seq: h.Seq, Unit: h.Payload, HeaderLen: h.Header, State: shardtable.Logged, File: f.File, Pos: f.Pos, LSN: h.LSN}
	if f.Err != nil {
		return s.putDoubt(sh, b, &e, f.Err)
	}
	if at, found := sh.Search(e.Offset, e.Seq); !found {
		sh.Entries = slices.Insert(sh.Entries, at, e)
		f.File.Keep(sh.Ref, e.Offset, e.Seq)
	}
	return nil
}

// markAllDoubtful marks every open, unfenced shard doubtful: it may have lost durable stripes.
func (s *Store) markAllDoubtful(b *pebble.Batch) error {
	for k, i := range s.table.All() {
		if r := s.table.Row(i); r.State != format.ShardOpen || r.Fence != 0 {
			continue
		}
		rec, err := s.loadShard(k)
		if err != nil {
			return err
		}
		rec.Flags |= format.FlagDoubtful
		if err := index.PutShard(b, &rec); err != nil {
			return err
		}
		s.table.Update(i, func(r *shardtable.Row) { r.Flags |= format.FlagDoubtful })
	}
	return nil
}
