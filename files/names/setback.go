package names

// SetBack returns the state that continues a file system from its newest snapshot, and drops all that has
// happened since. It ends all sessions, so no node may still be using the file system.
//
// The snapshot has kept its own files' data. What was written after it is discarded, and as in Rewound, nothing that the present
// state has handed out is handed out again.
func SetBack(present, snapshot *View, now int64) *View {
	s := NewState(snapshot)
	s.now = now
	s.do(func() {
		s.clock = max(s.clock, present.clock+1)
		for _, row := range s.rows(sessions, "", all) {
			s.endSession(sessionOf(row.Key))
		}
		s.dropEndedLocks()
		for _, row := range present.rows(volumes, "", all) {
			later := volumeOf(row.Key, row.Value)
			v, _ := s.volume(later.number)
			v.number = later.number
			if later.next > v.next {
				s.discard(span{v.number, v.next, uint64(later.next - v.next)})
			}
			v.next, v.flushed, v.retired = later.next, later.flushed, later.retired
			s.putVolume(v)
		}
		s.retirePurged(present)
		s.lastInode, s.lastVolume, s.format = present.lastInode, present.lastVolume, present.format
		s.lastACL = present.lastACL
		s.put(headerRow, s.header.encode())
	})
	_, after := s.Take()
	return after
}

// retirePurged prevents new grants of the volumes that were purged after the snapshot. They had only
// garbage, which is sorted again.
func (s *State) retirePurged(present *View) {
	for _, row := range s.rows(volumes, "", all) {
		v := volumeOf(row.Key, row.Value)
		if _, exists := present.volume(v.number); !exists {
			v.retired = true
			s.putVolume(v)
		}
	}
}
