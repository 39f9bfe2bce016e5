package names

import (
	"strake/files/kv"
)

// This file keeps in step with the rows what a State derives from them: the quota counters, the users of ACLs, and the features.

// countRows derives that from a state that was loaded.
func (s *State) countRows() {
	var run share // Files that were created one after another mostly have the same owners.
	for key, value := range s.tree.From(inodes, "") {
		in := inodeOf(key, value)
		s.acls.count(&in, 1)
		next := in.share()
		if next.owners != run.owners {
			s.Books.Charge(run.owners, run.bytes, run.names)
			run = share{owners: next.owners}
		}
		run.bytes += next.bytes
		run.names += next.names
	}
	s.Books.Charge(run.owners, run.bytes, run.names)
	for key, value := range s.tree.From(projects, "") {
		learnLimits(s.Books, kv.Entry{Key: key, Value: value})
	}
}

// store changes a row, and returns the entry that undoes the change.
func (s *State) store(e kv.Entry) (undo kv.Entry) {
	undo = s.tree.Apply(e)
	switch e.Key[:1] {
	case inodes:
		s.recount(inodeIn(undo), inodeIn(e))
	case acls:
		s.acls.rowChanged(undo, e)
		s.features = s.findFeatures()
	case projects:
		learnLimits(s.Books, e)
		s.features = s.findFeatures()
	}
	return undo
}

// inodeIn returns the zero inode for a deleted row.
func inodeIn(row kv.Entry) inode {
	if row.Deleted {
		return inode{}
	}
	return inodeOf(row.Key, row.Value)
}

func (s *State) recount(was, is inode) {
	if before, after := was.share(), is.share(); before != after {
		s.Books.Charge(before.owners, -before.bytes, -before.names)
		s.Books.Charge(after.owners, after.bytes, after.names)
	}
	s.acls.count(&is, 1)
	s.acls.count(&was, -1)
}
