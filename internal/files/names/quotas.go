package names

import (
	"strings"

	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/kv"
	"strake/internal/files/quota"
)

// share is what an inode adds to the accounts of its owners.
type share struct {
	owners        quota.Owners
	blocks, names int64
}

func (in *inode) owners() quota.Owners { return quota.OwnersOf(in.uid, in.gid) }

func shareOf(row kv.Entry) share {
	if row.Deleted || !strings.HasPrefix(row.Key, inodes) {
		return share{}
	}
	in := inodeOf(row.Key, row.Value)
	if in.number == files.RootInode { // It has no name.
		return share{}
	}
	return share{in.owners(), int64(in.blocks), int64(in.extraLinks) + 1}
}

// countFiles returns the quota counters of a state that was loaded.
func (v *View) countFiles() *quota.Books {
	books := quota.NewBooks()
	var run share // Files that were created one after another mostly have the same owners.
	for key, value := range v.tree.From(inodes, "") {
		next := shareOf(kv.Entry{Key: key, Value: value})
		if next.owners != run.owners {
			books.Charge(run.owners, run.blocks, run.names)
			run = share{owners: next.owners}
		}
		run.blocks += next.blocks
		run.names += next.names
	}
	books.Charge(run.owners, run.blocks, run.names)
	return books
}

// store changes a row, and updates the quota counters. It returns the entry that undoes the change.
func (s *State) store(e kv.Entry) (undo kv.Entry) {
	undo = s.tree.Apply(e)
	if before, after := shareOf(undo), shareOf(e); before != after {
		s.Books.Charge(before.owners, -before.blocks, -before.names)
		s.Books.Charge(after.owners, after.blocks, after.names)
	}
	return undo
}

// mayName reports whether the quotas allow another name for an inode.
func (s *State) mayName(in *inode) bool {
	_, forName := s.Books.HasRoom(in.owners())
	return forName
}

// mayLock reports whether the quotas allow the requesting node to take a file's write lock.
func (s *State) mayLock(in *inode) bool {
	forBlock, _ := s.Books.HasRoom(in.owners())
	return forBlock || s.checksQuotas
}

// ReportGrowth records an open session's report of its uncommitted blocks.
func (s *State) ReportGrowth(session files.Session, r *filespb.ReportGrowth) {
	open := map[files.Inode]quota.Uncommitted{}
	for _, g := range r.Files[:min(len(r.Files), files.MaxOpen)] {
		blocks := min(g.Blocks, maxFileBlocks)
		owners, added := quota.OwnersOf(g.Uid, g.Gid), int64(min(g.Added, blocks))
		switch in, errno := s.inode(files.Inode(g.Inode)); {
		case errno != 0:
			open[files.Inode(g.Inode)] = quota.Uncommitted{Owners: owners, Blocks: int64(blocks), Removed: true, Added: added}
		case in.version <= files.Clock(g.Version): // Otherwise a commit has overtaken the report.
			open[in.number] = quota.Uncommitted{Owners: owners, Blocks: added}
		}
	}
	s.Books.Report(session, r.Number, open)
}

// Retained counts the blocks of garbage that open files still need. It leaves out the files in except.
func (v *View) Retained(h *Holders, except map[files.Inode]bool) (blocks uint64) {
	for key, value := range v.tree.From(garbage, "") {
		if d, file := garbageOf(key, value); h.isOpen(file, d) && !except[file] {
			blocks += d.count
		}
	}
	return blocks
}
