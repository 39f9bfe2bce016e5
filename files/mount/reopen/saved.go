package reopen

import "strake/files"

// Saved is the state of a restart with AnyName that the next process needs after a crash. It is a stored
// format: later releases must read what this one has written.
type Saved struct {
	Thread        uint32
	Flags         int
	Inode         files.Inode
	Doubtful      bool
	First, Second uint64
	Walk          Walk
}

// SaveWith makes the table call save after each change to a thread's restart, and with nil when the restart
// ends. It adopts the restarts that earlier processes have saved, and marks them as late. It must precede
// all other calls.
func (rs *Table) SaveWith(save func(thread uint32, s *Saved), inherited []Saved) {
	rs.saver = save
	for _, s := range inherited {
		rs.pending[s.Thread] = []*Restart{{
			Flags: s.Flags, AnyName: true, Doubtful: s.Doubtful, Late: true,
			First: s.First, second: s.Second, Walk: s.Walk, Ahead: Ahead{Inode: s.Inode},
		}}
	}
}

// isSaved reports whether a restart is saved. Restarts for a known name are not, because they occur only
// after another node's change.
func (rs *Table) isSaved(r *Restart) bool { return rs.saver != nil && r.AnyName }

// save must be called after each change to a restart. The caller holds mu.
func (rs *Table) save(thread uint32, r *Restart) {
	if rs.isSaved(r) {
		rs.saver(thread, &Saved{thread, r.Flags, r.Ahead.Inode, r.Doubtful, r.First, r.second, r.Walk})
	}
}
