package names

import (
	"slices"
	"sort"

	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/planted"
)

// sortRows bounds the rows that one step of sorting looks at.
const sortRows = 512

// Snapshot is a snapshot of the index volume, with the clock of its last batch.
type Snapshot struct{ ID, Clock uint64 }

// Holders is what may still need the garbage that was dropped up to a clock.
type Holders struct {
	Clock     uint64
	Open      map[uint64][]uint64 // the versions of each inode that nodes have open
	Snapshots []Snapshot          // by Clock
}

func (h *Holders) open(inode, born, dead uint64) bool {
	return !planted.Is(planted.OpenFileFreed) && slices.ContainsFunc(h.Open[inode], func(version uint64) bool { return born <= version && version < dead })
}

// HasGarbage reports whether anything that was dropped up to the holders' clock is neither sorted nor open.
func (v *View) HasGarbage(h *Holders) bool {
	for key, value := range v.tree.From(garbage, "") {
		var dead, count, born, inode uint64
		unpack(key[1:], &dead)
		if unpack(value, &count, &born, &inode); dead > h.Clock || !h.open(inode, born, dead) {
			return dead <= h.Clock
		}
	}
	return false
}

// HasHeld reports whether snapshots hold any garbage.
func (v *View) HasHeld() bool { return len(v.rows(held, "", 1)) > 0 }

// Held returns how much garbage the snapshots hold, and how much each holds alone.
func (v *View) Held(snapshots []Snapshot) *filespb.HeldBySnapshots {
	before := map[uint64]uint64{} // the clock of the snapshot before each
	for i := 1; i < len(snapshots); i++ {
		before[snapshots[i].ID] = snapshots[i-1].Clock
	}
	out := &filespb.HeldBySnapshots{Alone: map[uint64]uint64{}}
	for key, value := range v.tree.From(held, "") {
		var id, count, born uint64
		unpack(key[1:], &id) // the newest snapshot that has it
		unpack(value, &count, &born)
		out.Total += count * files.BlockSize
		if before[id] < born {
			out.Alone[id] += count * files.BlockSize
		}
	}
	return out
}

// SortGarbage gives some garbage to the snapshots that need it, or has it discarded. It begins at a key, and
// returns the key to go on with, or "" at the end.
func (s *State) SortGarbage(h *Holders, first string) (next string) {
	s.do(func() {
		for _, row := range s.rows(garbage, first, sortRows) {
			var dead, inode uint64
			var e extent
			unpack(row.Key[1:], &dead, &e.volume, &e.address)
			if unpack(row.Value, &e.count, &e.born, &inode); dead > h.Clock {
				next = ""
				return
			}
			if next = row.Key + "\x00"; !h.open(inode, e.born, dead) {
				s.delete(row.Key)
				s.place(h, e, dead)
			}
		}
	})
	return next
}

// SortHeld is SortGarbage for what was held by snapshots that are gone.
func (s *State) SortHeld(h *Holders, first string) (next string) {
	s.do(func() {
		for _, row := range s.rows(held, first, sortRows) {
			var id, dead uint64
			var e extent
			unpack(row.Key[1:], &id, &e.volume, &e.address)
			if slices.ContainsFunc(h.Snapshots, func(f Snapshot) bool { return f.ID == id }) {
				next = pack(held, id+1)
				return
			}
			unpack(row.Value, &e.count, &e.born, &dead)
			s.delete(row.Key)
			s.place(h, e, dead)
			next = row.Key + "\x00"
		}
	})
	return next
}

// place gives a dropped extent to the newest snapshot that has it, or else has it discarded.
func (s *State) place(h *Holders, e extent, dead uint64) {
	n := sort.Search(len(h.Snapshots), func(i int) bool { return h.Snapshots[i].Clock >= dead })
	if n > 0 && h.Snapshots[n-1].Clock >= e.born && !planted.Is(planted.SnapshotFileFreed) {
		s.put(pack(held, h.Snapshots[n-1].ID, e.volume, e.address), pack("", e.count, e.born, dead))
		return
	}
	s.put(pack(discards, e.volume, e.address), pack("", e.count))
	v, _ := s.volume(e.volume)
	v.blocks -= e.count
	s.putVolume(v)
}

// Discards returns the first ranges of a volume that are to be discarded.
func (v *View) Discards(volume uint64) (list []*filespb.Range) {
	for _, row := range v.rows(pack(discards, volume), "", maxDiscards) {
		r := &filespb.Range{}
		unpack(row.Key[1:], &r.Volume, &r.Address)
		unpack(row.Value, &r.Count)
		list = append(list, r)
	}
	return list
}

// Discarded forgets ranges whose discards are flushed.
func (s *State) Discarded(list []*filespb.Range) {
	s.do(func() {
		for _, r := range list {
			s.delete(pack(discards, r.Volume, r.Address))
		}
	})
}

// Unowned returns the volumes without an owner that are empty or have something to discard.
func (v *View) Unowned() (list []uint64) {
	for key, value := range v.tree.From(volumes, "") {
		if vol := volumeOf(key, value); vol.owner == 0 && (vol.blocks == 0 || len(v.rows(pack(discards, vol.number), "", 1)) > 0) {
			list = append(list, vol.number)
		}
	}
	return list
}

// BeginCleaning marks a volume as being cleaned, unless it has an owner. If it is empty, it is never granted again.
func (s *State) BeginCleaning(number uint64) (empty, ok bool) {
	v, exists := s.volume(number)
	if !exists || v.owner != 0 {
		return false, false
	}
	if s.Cleaning[number] = true; v.blocks == 0 && v.retired == 0 {
		v.retired = 1
		s.do(func() { s.putVolume(v) })
	}
	return v.blocks == 0, true
}

// Removed forgets a volume that was purged. It reports false if it must be called again.
func (s *State) Removed(number uint64) (done bool) {
	if list := s.Discards(number); len(list) > 0 {
		s.Discarded(list)
		return false
	}
	s.do(func() { s.delete(pack(volumes, number)) })
	return true
}
