package store

import (
	"cmp"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/applog"
	"strake/chunkd/store/internal/datafile"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/layout"
	"strake/internal/plantedbug"
)

// mover empties full log files in the background, one at a time, by moving their units to the data files.
func (s *Store) mover() {
	defer s.done.Done()
	defer s.log.Halt()
	for {
		select {
		case <-s.stop:
			return
		case <-s.wake:
		}
		if err := s.moveFull(); err != nil && s.dev.Err() == nil {
			s.logger.Warn("cannot move the append log into the data files", "err", err)
		}
	}
}

// wakeMover requests a move, without blocking.
func (s *Store) wakeMover() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// moveFull moves full log files, oldest first, until none is left.
func (s *Store) moveFull() error {
	s.moveMu.Lock()
	defer s.moveMu.Unlock()
	for {
		f := s.log.OldestFull()
		if f == nil {
			return s.startLog()
		}
		freed, err := s.moveFile(f)
		if err == nil && !freed { // a shard is held exclusively; its holder wakes the mover afterwards
			return nil
		}
		s.log.Moved(err)
		if err != nil {
			return err
		}
	}
}

// startLog opens the log for writes. All records of earlier incarnations must have been moved. It
// first commits a mark to the index that declares their LSNs freed.
func (s *Store) startLog() error {
	if s.log.Started() {
		return nil
	}
	size := s.opts.LogBytes / applog.FileCount &^ (format.LogAlign - 1)
	if err := s.log.Prepare(size); err != nil {
		return err
	}
	if err := s.commitMark(s.index.NewBatch(), true, s.Incarnation()); err != nil {
		return err
	}
	s.log.Start()
	return nil
}

// MoveLog starts moving all logged units to the data files in the background. Otherwise an idle
// device's last units would stay in the log, where no read would detect their corruption.
func (s *Store) MoveLog() {
	s.log.Retire()
	s.wakeMover()
}

// moveAll empties the log.
func (s *Store) moveAll() error {
	s.log.Retire()
	return s.moveFull()
}

// moveFile moves a log file's units: it writes and syncs the data files, and then commits the
// records in one synced batch (I1 and I5 in doc.go). Only then may the log file be reused. A reader with a
// stale log position detects the move and retries. freed is false if a shard was skipped because another
// operation has exclusive access to it.
func (s *Store) moveFile(f *applog.File) (freed bool, err error) {
	live := s.log.LiveIn(f)
	slices.SortFunc(live, func(a, b applog.LiveRecord) int {
		return cmp.Or(cmp.Compare(a.Ref.Segment, b.Ref.Segment), cmp.Compare(a.Ref.Shard, b.Ref.Shard),
			cmp.Compare(a.Ref.Generation, b.Ref.Generation), cmp.Compare(a.Offset, b.Offset), cmp.Compare(a.Seq, b.Seq))
	})
	b, freed := s.index.NewBatch(), true
	var moves []shardMove
	defer func() {
		for _, m := range moves {
			m.sh.Leave()
			s.table.Unpin(m.sh)
		}
	}()
	for len(live) > 0 {
		n := 1
		for n < len(live) && live[n].Ref == live[0].Ref {
			n++
		}
		sh, err := s.table.Pin(live[0].Ref)
		live = live[n:]
		if err != nil {
			continue // deleted
		}
		if !sh.TryEnter() {
			freed = false
			s.table.Unpin(sh)
			continue
		}
		moves = append(moves, shardMove{sh: sh, entries: sh.LoggedIn(f)})
		if err := s.moveShard(&moves[len(moves)-1], b); err != nil {
			_ = b.Close()
			return false, err
		}
	}
	return freed, s.commitMove(f, moves, b, freed)
}

// shardMove holds one shard's entries in a log file.
type shardMove struct {
	sh      *shardtable.Shard
	entries []shardtable.Entry
	lost    []shardtable.Entry // the entries that were unreadable, and were recorded as damaged; see putDoubt
}

// moveShard writes a shard's units to its data file, syncs it, and adds their
// records to the batch. A record that can't be read any more becomes a doubt.
func (s *Store) moveShard(m *shardMove, b *pebble.Batch) error {
	if len(m.entries) == 0 {
		return nil
	}
	name := datafile.Name{Key: m.sh.Ref.ShardKey, Generation: m.sh.Ref.Generation}
	if err := s.ensureFile(name); err != nil { // otherwise one lost file would block the log for all shards
		return err
	}
	file, err := s.files.Acquire(name)
	if err != nil {
		return err
	}
	defer s.files.Release(file)
	row := s.table.Row(m.sh.Slot)
	if err := file.Extend(int64(row.LengthBytes())); err != nil {
		return err
	}
	w := datafile.NewRunWriter(file, s.opts.Queue, s.runBufs)
	for i := range m.entries {
		e := &m.entries[i]
		header, payload, err := s.smallUnit(e)
		if err != nil {
			m.lost = append(m.lost, *e)
			if err := s.putDoubt(m.sh, b, e, err); err != nil {
				return err
			}
			continue
		}
		if err := w.Add(int64(e.Offset), payload); err != nil {
			return err
		}
		if err := s.putEntry(b, m.sh.Ref.ShardKey, e, header, payload); err != nil {
			return err
		}
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if plantedbug.Is(plantedbug.LogFreedBeforeSync) {
		return nil
	}
	return w.Sync()
}

// commitMove commits a move's batch and drops the moved entries. If freed is set, it also frees f.
func (s *Store) commitMove(f *applog.File, moves []shardMove, b *pebble.Batch, freed bool) error {
	if freed {
		s.log.SetFreed(f)
	}
	if err := s.commitMark(b, true, s.Incarnation()); err != nil {
		return err
	}
	for i := range moves {
		m := &moves[i]
		s.indexed(m.sh, func(e *shardtable.Entry) bool { return e.State == shardtable.Logged && has(m.entries, e) })
		s.discount(m.sh, m.lost)
	}
	if freed {
		s.log.Reuse(f)
	}
	return nil
}

// discount subtracts lost stripes from the shard's totals, to which Store.indexed has added them.
func (s *Store) discount(sh *shardtable.Shard, lost []shardtable.Entry) {
	s.table.Update(sh.Slot, func(r *shardtable.Row) {
		for i := range lost {
			r.Stored -= lost[i].Unit / layout.BlockSize
			r.Stripes--
		}
	})
}

// putDoubt records that a stripe was durable here and is damaged. The shard must then report it to
// recovery as "unknown", not as "never had it".
func (s *Store) putDoubt(sh *shardtable.Shard, b *pebble.Batch, e *shardtable.Entry, cause error) error {
	if err := s.dev.Err(); err != nil {
		return err // the device failed, so the record itself may be intact
	}
	s.logger.Error("a log record is damaged", "segment", sh.Ref.Segment, "shard", sh.Ref.Shard, "seq", e.Seq, "err", cause)
	s.table.Update(sh.Slot, func(r *shardtable.Row) { r.Doubts = true })
	return b.Set(format.AppendStripeKey(nil, format.KindDoubt, sh.Ref.ShardKey, e.Offset, e.Seq), format.AppendDoubt(nil, e.Unit), nil)
}

// smallUnit returns a small entry's header and unit, from memory or from the log.
func (s *Store) smallUnit(e *shardtable.Entry) (header, payload []byte, err error) {
	if e.Record != nil {
		return e.Record.Header(), e.Record.Payload(), nil
	}
	return s.readLogged(e)
}

// readLogged reads a logged entry's record from the log.
func (s *Store) readLogged(e *shardtable.Entry) (header, payload []byte, err error) {
	b := make([]byte, format.LogRecordLen(int(e.HeaderLen), int(e.Unit)))
	return s.log.Read(e.File, e.Pos, e.LSN, b)
}
