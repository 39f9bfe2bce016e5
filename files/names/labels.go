package names

import (
	"syscall"

	"strake/files"
)

// This file labels the inodes below a directory that has a quota. A new inode gets its label when it is created, and no name
// moves into or out of the directory, so only the inodes that were there before the quota need a walk.
//
// That walk is a queue of directories in the rows, so it goes on after a failover. Each inode that it has yet to label has a name
// in an unlabelled directory, or in the part of a queued directory that is still to come. A rename or a link could move an inode
// out of its way, so those label the inode themselves.

// A row of the queue has the last name of its directory that was labelled.
func unlabelledPrefix(id files.Project) string { return pack(unlabelled, uint64(id)) }

func unlabelledKey(id files.Project, dir files.Inode) string {
	return pack(unlabelledPrefix(id), uint64(dir))
}

func unlabelledOf(key string) (files.Project, files.Inode) {
	k := keyDecoder(key)
	return files.Project(k.number()), k.inode()
}

// labelOf returns an inode's label, or 0 if its quota has been removed.
func (s *State) labelOf(in *inode) files.Project {
	if !s.Books.HasProject(in.project) {
		return 0
	}
	return in.project
}

// projectBelow returns the project that counts the names in a directory, or 0.
func (s *State) projectBelow(dir *inode) files.Project {
	id := s.labelOf(dir)
	if id != 0 || s.features&files.DirectoryQuotas == 0 || !s.hasRows(unlabelled) {
		return id
	}
	for above, steps := *dir, 0; id == 0 && above.number != files.RootInode && steps < maxWalk; steps++ {
		above, _ = s.inode(above.parent)
		id = s.labelOf(&above)
	}
	return id
}

// label adds an inode to a project, unless it has one. Only a file with several names can have another. It reports whether
// the inode has changed. The caller stores the inode.
func (s *State) label(in *inode, id files.Project) (changed bool) {
	switch label := s.labelOf(in); {
	case id == 0 || label == id:
		return false
	case label != 0:
		if p := s.project(id); !p.sharesFiles {
			p.sharesFiles = true
			s.put(projectKey(id), p.encode())
		}
		return false
	}
	in.project = id
	if in.is(syscall.S_IFDIR) && s.hasRows(entryPrefix(in.number)) {
		s.put(unlabelledKey(id, in.number), "")
	}
	return true
}

// move prepares the rename of an inode from one directory into another, or fails with EXDEV. The caller stores the inode.
func (s *State) move(in, from, to *inode) syscall.Errno {
	id := s.projectBelow(to)
	if s.projectBelow(from) != id {
		return syscall.EXDEV
	}
	s.label(in, id)
	return 0
}

// mayLink reports whether a file may get another name in a project. A file does not know its directories, so during
// the project's walk an unlabelled one may be inside. If it is not, the link counts as made before the quota.
func (s *State) mayLink(in *inode, id files.Project) bool {
	label := s.labelOf(in)
	return label == id || label == 0 && s.hasRows(unlabelledPrefix(id))
}

// LabelSome continues the walks of new quotas for at most the given number of names. It reports whether it has done anything.
// A full index needs its room for removing files, and a standby's replica gets its quotas anew with each step.
func (s *State) LabelSome(most int) (progressed bool) {
	if s.NoRoom || s.QuotasSuspended || !s.hasRows(unlabelled) {
		return false
	}
	s.do(func() {
		for most > 0 {
			queued := s.rows(unlabelled, "", 1)
			if len(queued) == 0 {
				return
			}
			most -= 1 + s.labelEntries(queued[0].Key, queued[0].Value, most)
		}
	})
	return true
}

// labelEntries continues a queued directory after a name, and returns the number of names that it has visited.
func (s *State) labelEntries(key, last string, most int) int {
	id, dir := unlabelledOf(key)
	rows := s.rows(entryPrefix(dir), after(entryKey(dir, last)), most)
	for _, row := range rows {
		e := entryOf(row.Key, row.Value)
		if in, errno := s.inode(e.inode); errno == 0 && s.label(&in, id) {
			s.putInode(&in)
		}
		last = e.name
	}
	if len(rows) < most {
		s.delete(key)
	} else {
		s.put(key, last)
	}
	return len(rows)
}
