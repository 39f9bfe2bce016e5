package store

import (
	"cmp"
	"slices"

	"golang.org/x/sync/errgroup"

	"strake/chunkd/store/internal/applog"
	"strake/chunkd/store/internal/datafile"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/plantedbug"
	"strake/proto/frame"
)

// maxParallelSyncs bounds the fdatasyncs of one Sync that run at a time.
const maxParallelSyncs = 8

// Sync makes durable every unit of the given shards whose Append has returned. Concurrent calls share
// work: syncs of one shard queue behind each other, and the log and the index use group commit.
//
// Errors: IncarnationMoved (the device restarted, and unsynced units are gone), StaleEpoch,
// NotHere, StaleGeneration, NoSpace (nothing is lost; retry).
func (s *Store) Sync(epoch layout.Epoch, incarnation layout.Incarnation, refs []frame.ShardRef) error {
	if err := s.dev.Err(); err != nil {
		return errs.Wrap(err, "sync")
	}
	if now := s.Incarnation(); incarnation != now && !plantedbug.Is(plantedbug.IncarnationIgnored) {
		return errs.New(errs.IncarnationMoved, "sync", "the device is in incarnation %d, not %d", now, incarnation)
	}
	shards, err := s.pinSorted(refs)
	if err == nil {
		err = s.syncAt(epoch, shards)
	}
	for _, sh := range shards {
		s.table.Unpin(sh)
	}
	return device.Wrap(err, "sync")
}

// pinSorted pins each shard once, in the order of keys.
func (s *Store) pinSorted(refs []frame.ShardRef) ([]*shardtable.Shard, error) {
	shards := make([]*shardtable.Shard, 0, len(refs))
	for _, ref := range refs {
		sh, err := s.table.Pin(ref)
		if err != nil {
			return shards, err
		}
		shards = append(shards, sh)
	}
	if len(shards) < 2 {
		return shards, nil
	}
	slices.SortFunc(shards, func(a, b *shardtable.Shard) int {
		return cmp.Or(cmp.Compare(a.Ref.Segment, b.Ref.Segment), cmp.Compare(a.Ref.Shard, b.Ref.Shard))
	})
	return slices.CompactFunc(shards, func(a, b *shardtable.Shard) bool {
		if a == b {
			s.table.Unpin(b)
		}
		return a == b
	}), nil
}

// syncAt is syncShards for a writer. It checks the epoch against the fence both before and after.
func (s *Store) syncAt(epoch layout.Epoch, shards []*shardtable.Shard) error {
	if err := s.checkEpoch(epoch, shards); err != nil {
		return err
	}
	if err := s.syncShards(shards); err != nil {
		return err
	}
	return s.checkEpoch(epoch, shards)
}

func (s *Store) checkEpoch(epoch layout.Epoch, shards []*shardtable.Shard) error {
	for _, sh := range shards {
		if r := s.table.Row(sh.Slot); epoch < r.MinEpoch() {
			return staleEpoch(&r, epoch)
		}
	}
	return nil
}

// syncShards makes the shards' written units durable. shards must be pinned, sorted and distinct.
func (s *Store) syncShards(shards []*shardtable.Shard) error {
	for i, sh := range shards {
		if err := sh.Enter(); err != nil {
			leaveAll(shards[:i])
			return err
		}
	}
	defer leaveAll(shards)
	for _, sh := range shards {
		sh.SyncMu.Lock()
		defer sh.SyncMu.Unlock()
	}
	// A sync that failed while this one waited has cleared the dirty files, so this one would report success.
	if err := s.dev.Err(); err != nil {
		return err
	}
	work := make([]shardtable.SyncWork, len(shards))
	for i, sh := range shards {
		work[i] = sh.Unsynced()
		s.bypass(&work[i])
	}
	if err := s.syncFiled(work); err != nil {
		return err
	}
	return s.syncSmall(work)
}

func leaveAll(shards []*shardtable.Shard) {
	for _, sh := range shards {
		sh.Leave()
	}
}

// syncFiled syncs the data files, and then commits their units' records in one synced batch (I1 in doc.go).
func (s *Store) syncFiled(work []shardtable.SyncWork) error {
	var g errgroup.Group
	g.SetLimit(maxParallelSyncs)
	any := false
	for i := range work {
		if w := &work[i]; w.File != nil {
			any = any || len(w.Filed) > 0
			if len(work) == 1 {
				return s.syncOne(w)
			}
			g.Go(func() error { return s.syncFile(w.File) })
		}
	}
	if err := g.Wait(); err != nil || !any {
		return err
	}
	return s.indexFiled(work)
}

// syncOne is syncFiled for one shard, without goroutines.
func (s *Store) syncOne(w *shardtable.SyncWork) error {
	if err := s.syncFile(w.File); err != nil || len(w.Filed) == 0 {
		return err
	}
	return s.indexFiled([]shardtable.SyncWork{*w})
}

func (s *Store) syncFile(f *datafile.File) error {
	defer s.files.Release(f)
	if plantedbug.Is(plantedbug.AckBeforeFsync) {
		return nil
	}
	var err error
	s.opts.Queue.Turn(0, func() { err = f.Sync() }) // 0 bytes: direct writes leave nothing to write back
	return err
}

func (s *Store) indexFiled(work []shardtable.SyncWork) error {
	b := s.index.NewBatch()
	for i := range work {
		for j := range work[i].Filed {
			e := &work[i].Filed[j]
			if err := s.putEntry(b, work[i].Sh.Ref.ShardKey, e, e.HeaderBytes(), nil); err != nil {
				return err
			}
		}
	}
	if err := s.commit(b); err != nil {
		return err
	}
	for i := range work {
		s.indexed(work[i].Sh, func(e *shardtable.Entry) bool { return e.State == shardtable.Written && has(work[i].Filed, e) })
	}
	return nil
}

// has reports whether a sorted list contains an entry.
func has(list []shardtable.Entry, e *shardtable.Entry) bool {
	_, found := slices.BinarySearchFunc(list, *e, shardtable.ByPlace)
	return found
}

// indexed drops the entries for which moved returns true, because they are now in the index. It adds them
// to the totals in the shard's row.
func (s *Store) indexed(sh *shardtable.Shard, moved func(e *shardtable.Entry) bool) {
	sh.Mu.Lock()
	defer sh.Mu.Unlock()
	var blocks, stripes uint32
	sh.Drop(func(e *shardtable.Entry) bool {
		if !moved(e) {
			return false
		}
		blocks += e.Unit / layout.BlockSize
		stripes++
		if e.End() >= sh.TailEnd {
			sh.TailEnd, sh.TailSeq = e.End(), max(sh.TailSeq, e.Seq)
		}
		s.releaseRecord(e)
		return true
	})
	s.table.Update(sh.Slot, func(r *shardtable.Row) {
		r.Stored += blocks
		r.Stripes += stripes
	})
}

// releaseRecord returns a dropped entry's record, if any, to the pool.
func (s *Store) releaseRecord(e *shardtable.Entry) {
	if e.Record == nil {
		return
	}
	if e.State == shardtable.Written {
		s.pending.Add(-e.Record.Length())
	}
	s.pool.Put(e.Record)
}

// syncSmall writes the pending small units of all the shards to the log as one group.
func (s *Store) syncSmall(work []shardtable.SyncWork) error {
	var records []*applog.Record
	for i := range work {
		if len(work) == 1 {
			records = work[i].Small
		} else {
			records = append(records, work[i].Small...)
		}
	}
	err := s.log.Commit(records)
	for i := range work {
		if len(work[i].Small) > 0 {
			s.markLogged(work[i].Sh, work[i].Small)
		}
	}
	return err
}

// markLogged stores the log position in the entry of each record that was written. The units also
// stay in memory until they are moved, so that neither reads nor the mover have to read the log.
func (s *Store) markLogged(sh *shardtable.Shard, records []*applog.Record) {
	sh.Mu.Lock()
	defer sh.Mu.Unlock()
	for _, r := range records {
		if r.File == nil {
			continue // the group failed before this record was written
		}
		i, found := sh.Search(r.Head.Offset, r.Head.Seq)
		if !found || sh.Entries[i].Record != r {
			panic("an entry vanished during its sync")
		}
		e := &sh.Entries[i]
		e.State, e.File, e.Pos, e.LSN = shardtable.Logged, r.File, r.Pos, r.Head.LSN
		s.log.Publish(r.File)
		s.pending.Add(-r.Length())
	}
}
