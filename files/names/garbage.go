package names

import (
	"slices"
	"sort"

	"strake/files"
	"strake/internal/plantedbug"
	"strake/proto/filespb"
)

const (
	// sortRows bounds the rows that one call of SortGarbage or SortHeld examines.
	sortRows = 512
	// maxDiscards bounds the ranges that are handed out at once.
	maxDiscards = 8192
)

// Snapshot is a snapshot of the index volume, with the clock of its last batch.
type Snapshot struct {
	ID    uint64
	Clock files.Clock
}

// Holders lists the open files and the snapshots that may still need the garbage that was dropped up to Clock.
type Holders struct {
	Clock     files.Clock
	Open      map[files.Inode][]files.Clock // the versions of each file that nodes have open
	Snapshots []Snapshot                    // in the order of their clocks
}

// isOpen reports whether a node has a version of the file open that had the dropped blocks.
func (h *Holders) isOpen(file files.Inode, d dropped) bool {
	if plantedbug.Is(plantedbug.OpenFileFreed) {
		return false
	}
	return slices.ContainsFunc(h.Open[file], func(version files.Clock) bool { return d.born <= version && version < d.dead })
}

// newestSnapshotWith returns the ID of the newest snapshot that has the dropped blocks.
func (h *Holders) newestSnapshotWith(d dropped) (id uint64, found bool) {
	earlier := sort.Search(len(h.Snapshots), func(i int) bool { return h.Snapshots[i].Clock >= d.dead })
	if earlier == 0 || plantedbug.Is(plantedbug.SnapshotFileFreed) {
		return 0, false
	}
	newest := h.Snapshots[earlier-1]
	return newest.ID, newest.Clock >= d.born
}

// HasGarbage reports whether anything that was dropped up to the holders' clock still awaits SortGarbage,
// and is not needed by an open file.
func (v *View) HasGarbage(h *Holders) bool {
	for key, value := range v.tree.From(garbage, "") {
		d, file := garbageOf(key, value)
		if d.dead > h.Clock {
			return false
		}
		if !h.isOpen(file, d) {
			return true
		}
	}
	return false
}

// HasHeld reports whether snapshots hold any garbage.
func (v *View) HasHeld() bool { return v.hasRows(held) }

// Held returns how much garbage the snapshots hold, and how much each holds alone.
func (v *View) Held(snapshots []Snapshot) *filespb.HeldBySnapshots {
	previous := map[uint64]files.Clock{} // the clock of the snapshot before each, by ID
	for i := 1; i < len(snapshots); i++ {
		previous[snapshots[i].ID] = snapshots[i-1].Clock
	}
	out := &filespb.HeldBySnapshots{Alone: map[uint64]uint64{}}
	for key, value := range v.tree.From(held, "") {
		d, newest := heldOf(key, value)
		bytes := d.count * files.BlockSize
		out.Total += bytes
		if previous[newest] < d.born {
			out.Alone[newest] += bytes
		}
	}
	return out
}

// SortGarbage classifies a batch of garbage rows, which list blocks that files have dropped: it assigns
// each to a snapshot that needs it, or queues it for discarding. It begins at the key first, and returns
// the key to resume from, or "" at the end.
func (s *State) SortGarbage(h *Holders, first string) (next string) {
	s.do(func() {
		for _, row := range s.rows(garbage, first, sortRows) {
			d, file := garbageOf(row.Key, row.Value)
			if d.dead > h.Clock {
				next = ""
				return
			}
			next = after(row.Key)
			if !h.isOpen(file, d) {
				s.delete(row.Key)
				s.place(h, d)
			}
		}
	})
	return next
}

// SortHeld is like SortGarbage, for the blocks that were held by snapshots which have been deleted.
func (s *State) SortHeld(h *Holders, first string) (next string) {
	s.do(func() {
		for _, row := range s.rows(held, first, sortRows) {
			d, id := heldOf(row.Key, row.Value)
			exists := slices.ContainsFunc(h.Snapshots, func(snapshot Snapshot) bool { return snapshot.ID == id })
			if exists {
				next = heldPrefix(id + 1) // All its rows stay.
				return
			}
			next = after(row.Key)
			s.delete(row.Key)
			s.place(h, d)
		}
	})
	return next
}

// place assigns dropped blocks to the newest snapshot that contains them, or else queues them for discarding.
func (s *State) place(h *Holders, d dropped) {
	if id, found := h.newestSnapshotWith(d); found {
		s.put(d.heldKey(id), d.encodeHeld())
		return
	}
	s.discard(d.span)
	v, _ := s.volume(d.volume)
	v.blocks -= d.count
	s.putVolume(v)
}

// Discards returns the first ranges of a volume that are to be discarded.
func (v *View) Discards(number files.VolumeNumber) (list []*filespb.Range) {
	for _, row := range v.rows(discardPrefix(number), "", maxDiscards) {
		list = append(list, discardOf(row.Key, row.Value).message())
	}
	return list
}

// Discarded forgets ranges whose discards are flushed.
func (s *State) Discarded(list []*filespb.Range) {
	s.do(func() {
		for _, r := range list {
			s.delete(spanIn(r).discardKey())
		}
	})
}

// Unowned returns the volumes without an owner that are empty or have something to discard.
func (v *View) Unowned() (list []files.VolumeNumber) {
	for key, value := range v.tree.From(volumes, "") {
		vol := volumeOf(key, value)
		if vol.owner == 0 && (vol.blocks == 0 || v.hasRows(discardPrefix(vol.number))) {
			list = append(list, vol.number)
		}
	}
	return list
}

// BeginCleaning marks a volume as being cleaned, unless it has an owner. If it is empty, it is never granted again,
// because the caller is about to purge it.
func (s *State) BeginCleaning(number files.VolumeNumber) (empty, ok bool) {
	v, exists := s.volume(number)
	if !exists || v.owner != 0 {
		return false, false
	}
	s.Cleaning[number] = true
	empty = v.blocks == 0
	if empty && !v.retired {
		v.retired = true
		s.do(func() { s.putVolume(v) })
	}
	return empty, true
}

// Removed forgets a volume that was purged. It reports false if it must be called again.
func (s *State) Removed(number files.VolumeNumber) (done bool) {
	if list := s.Discards(number); len(list) > 0 {
		s.Discarded(list)
		return false
	}
	s.do(func() { s.delete(volumeKey(number)) })
	return true
}
