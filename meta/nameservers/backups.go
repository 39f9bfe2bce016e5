package nameservers

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"strake/files"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/meta/state/table"
)

// An index is rewritten all the time, so the index segments that a metadata backup refers to would soon be
// deleted, and a restore would lose every file name. The leader therefore keeps them: state.View counts a
// segment with a row in backedUpSegments as needed. A restore then finds each index as a crash at the time
// of the backup, or a little later, would have left it.
const (
	backedUpSegments table.Table[backedUpSegment] = "backed-up-segments" // by rowKey
	backedUpIndexes  table.Table[backedUpIndex]   = "backed-up-indexes"  // by volume ID
)

type backedUpSegment struct {
	Backup uint64 `cbor:"1,keyasint,omitempty"` // the newest backup that names it, by the log index at its start
	Bytes  uint64 `cbor:"2,keyasint,omitempty"` // the segment's stored size, if it was sealed
}

type backedUpIndex struct {
	Seq uint64 `cbor:"1,keyasint,omitempty"` // the log's position at the newest backup
}

const (
	// The segments of the newest minBackups are always kept. The segments of older backups are kept as long
	// as the total takes less than 1/backupShare of the devices.
	minBackups  = 3
	backupShare = 100
	// flushTimeout is how long a backup waits for a name server to seal its segments.
	flushTimeout = 5 * time.Second
	// backupTries bounds the rounds in which a backup finds that an index has gained segments.
	backupTries = 16
)

func keyOf[ID ~uint64](id ID) string { return strconv.FormatUint(uint64(id), 10) }

// openSuffix ends the key of a segment that was unsealed in a backup.
const openSuffix = "-open"

func rowKey(s *state.Segment) string {
	if s.Unsealed() {
		return keyOf(s.ID) + openSuffix
	}
	return keyOf(s.ID)
}

// ViewForBackup returns a state that includes everything acknowledged before the call, and whose index
// segments are protected from deletion.
func (c *Controller) ViewForBackup(ctx context.Context) (*state.View, error) {
	view, err := c.store.Read(ctx)
	if err != nil || len(view.FileSystems()) == 0 {
		return view, err
	}
	backup := view.Applied()
	if err := c.recordSeqs(ctx, view); err != nil {
		return nil, errs.Wrap(err, "record the file systems' indexes")
	}
	for range backupTries {
		if view, err = c.store.Read(ctx); err != nil {
			return nil, err
		}
		if len(unprotected(view, backup)) == 0 {
			return view, errs.Wrap(c.releaseOldBackups(ctx), "release the indexes of old backups")
		}
		err := c.store.Update(ctx, 0, func(tx *consensus.Tx) error {
			for _, s := range unprotected(tx.View, backup) {
				backedUpSegments.Put(tx, rowKey(s), backedUpSegment{Backup: backup, Bytes: s.Seal.StoredBytes()})
			}
			return nil
		})
		if err != nil {
			return nil, errs.Wrap(err, "keep the file systems' indexes")
		}
	}
	return nil, errs.New(errs.Busy, "", "the file systems' indexes gained segments during every attempt").WithHint("take the backup again")
}

// unprotected returns a page of the segments of index volumes that are in use, and are not yet kept for a backup.
func unprotected(view *state.View, backup uint64) (list []*state.Segment) {
	for _, index := range view.FileSystems() {
		snapshots := slices.Collect(view.NewestFirst(index.ID))
		for s := range view.AllOfVolume(index.ID) {
			inUse := s.Retired == 0 || slices.ContainsFunc(snapshots, func(f *state.Frozen) bool { return f.Needs(s) })
			row, _ := backedUpSegments.Get(view, rowKey(s))
			if s.State == state.Dropped || !inUse || row.Backup >= backup {
				continue
			}
			list = append(list, s)
			if len(list) == state.MaxPage {
				return list
			}
		}
	}
	return list
}

// recordSeqs records the current position of each index's log. An index whose name server does not respond
// gets no record.
func (c *Controller) recordSeqs(ctx context.Context, view *state.View) error {
	asking, cancel := c.rt.WithTimeout(ctx, flushTimeout)
	defer cancel()
	indexes := view.FileSystems()
	rows := make([]*backedUpIndex, len(indexes))
	group, _ := task.WithGroup(asking, c.rt)
	for i, v := range indexes {
		if v.Holder == 0 {
			if v.Unsealed == 0 {
				rows[i] = &backedUpIndex{Seq: uint64(v.LastSeq)}
			}
			continue
		}
		group.Go(func() error {
			if seq, err := c.seal(asking, view, v); err == nil {
				// A recovery after the backup may move the last stripe to a segment that the backup does not know.
				rows[i] = &backedUpIndex{Seq: uint64(max(seq, 1) - 1)}
			}
			return nil
		})
	}
	_ = group.Wait() // no task fails
	for first := 0; first < len(indexes); first += state.MaxPage {
		err := c.store.Update(ctx, 0, func(tx *consensus.Tx) error {
			for i := first; i < min(first+state.MaxPage, len(indexes)); i++ {
				if rows[i] == nil {
					backedUpIndexes.Delete(tx, keyOf(indexes[i].ID))
				} else {
					backedUpIndexes.Put(tx, keyOf(indexes[i].ID), *rows[i])
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// seal has an index's writer seal its open segments, and returns a seq that is flushed. Until ctx ends, it then waits for
// those segments to be finalized, because a restored cell can find a shard that has moved only if the shard
// is finalized.
func (c *Controller) seal(ctx context.Context, view *state.View, index *state.Volume) (layout.Seq, error) {
	last := view.LastSegment()
	c.with(index.ID, func(fs *fileSystem) { fs.sealUpTo = max(fs.sealUpTo, last) })
	seq, err := c.leader.Barriers.Flushed(ctx, *index) // the reply that carries the barrier also lists the segments to seal
	finalized := func() bool {
		for s := range c.store.View().AllOfVolume(index.ID) {
			if s.ID <= last && (s.State == state.Open || s.State == state.Sealed && s.Retired == 0) {
				return false
			}
		}
		return true
	}
	for err == nil && !finalized() {
		if c.rt.Sleep(ctx, pollInterval) != nil {
			break
		}
	}
	return seq, err
}

// ToSeal returns the open segments of a session's index volumes that a backup wants sealed.
func (c *Controller) ToSeal(view *state.View, session layout.SessionID) (list []layout.SegmentID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range view.Held(session) {
		if fs := c.known[id]; fs != nil && fs.sealUpTo != 0 {
			for s := range view.AllUnsealed(id) {
				if s.State == state.Open && s.ID <= fs.sealUpTo {
					list = append(list, s.ID)
				}
			}
		}
	}
	return list
}

// backedUpSeq returns a seq that an index's log had reached at the last backup. It returns nil unless that backup
// knows all segments that were unsealed at the restore.
func backedUpSeq(view *state.View, index *state.Volume) *uint64 {
	row, ok := backedUpIndexes.Get(view, keyOf(index.ID))
	if !ok || index.Closed {
		return nil
	}
	for s := range view.AllOfVolume(index.ID) {
		if _, known := backedUpSegments.Get(view, rowKey(s)); !known && s.Unsealed() && index.Epoch-s.Epoch >= files.RestoreEpochs {
			return nil
		}
	}
	return &row.Seq
}

// releaseOldBackups deletes a page of the rows that are no longer kept.
func (c *Controller) releaseOldBackups(ctx context.Context) error {
	return c.store.Update(ctx, 0, func(tx *consensus.Tx) error {
		oldest, deleted := oldestKept(tx.View), 0
		for key, row := range backedUpSegments.All(tx.View, "") {
			_, exists := tx.View.Segment(idOf[layout.SegmentID](key))
			if deleted < state.MaxPage && (!exists || row.Backup < oldest) {
				backedUpSegments.Delete(tx, key)
				deleted++
			}
		}
		for key := range backedUpIndexes.All(tx.View, "") {
			if _, exists := tx.View.Volume(idOf[layout.VolumeID](key)); deleted < state.MaxPage && !exists {
				backedUpIndexes.Delete(tx, key)
				deleted++
			}
		}
		return nil
	})
}

// idOf undoes keyOf and rowKey.
func idOf[ID ~uint64](key string) ID {
	id, _ := strconv.ParseUint(strings.TrimSuffix(key, openSuffix), 10, 64) // no record has ID 0
	return ID(id)
}

// oldestKept returns the oldest backup whose segments stay.
func oldestKept(view *state.View) (oldest uint64) {
	var capacity, kept uint64
	for d := range view.AllDevices() {
		capacity += d.Total
	}
	costs := map[uint64]uint64{} // the bytes that each backup adds to those of the newer ones
	for key, row := range backedUpSegments.All(view, "") {
		var cost uint64
		if s, ok := view.Segment(idOf[layout.SegmentID](key)); ok && (s.Retired != 0 || s.State == state.Dropped) {
			cost = max(row.Bytes, s.Seal.StoredBytes())
		}
		costs[row.Backup] += cost
	}
	for i, backup := range slices.SortedFunc(maps.Keys(costs), func(a, b uint64) int { return cmp.Compare(b, a) }) {
		kept += costs[backup]
		if i >= minBackups && kept > capacity/backupShare {
			break
		}
		oldest = backup
	}
	return oldest
}
