package names

import (
	"maps"
	"slices"

	"strake/files"
	"strake/files/changefeed"
)

// Rewound makes a state safe to continue from after it was set back, by a metadata restore or an accepted loss. Nodes and
// data volumes may remember what the state has forgotten, so nothing that it could have handed out is handed out again:
//
//   - The clock, and with it sessions and versions, the inode numbers and the volume numbers continue above floor.
//   - All sessions end, with their locks and grants.
//   - No existing volume is granted again, because any of its addresses may have been written.
//
// It reports false and does nothing if the state is past floor already. Unfit must hold all volumes that the cell has restored.
func (s *State) Rewound(floor uint64, now int64) bool {
	if s.clock >= files.Clock(floor) {
		return false
	}
	s.now = now
	s.do(func() {
		s.clock = files.Clock(floor) + 1
		for _, row := range s.rows(sessions, "", all) {
			s.endSession(sessionOf(row.Key))
		}
		s.dropEndedLocks()
		for _, number := range slices.Sorted(maps.Keys(s.Unfit)) {
			if v, known := s.volume(number); !known && number <= s.lastVolume {
				s.putVolume(v) // it was empty and removed after the backup, and is removed again
			}
		}
		for _, row := range s.rows(volumes, "", all) {
			v := volumeOf(row.Key, row.Value)
			v.retired = true
			s.putVolume(v)
		}
		s.lastInode = max(s.lastInode, files.Inode(floor))
		s.lastVolume = max(s.lastVolume, files.VolumeNumber(floor))
		s.put(headerRow, s.header.encode()) // a transaction that writes nothing would be undone
	})
	s.Feed = changefeed.New(s.clock)
	return true
}
