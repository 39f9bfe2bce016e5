package names

import (
	"syscall"

	"strake/files"
	"strake/files/quota"
	"strake/proto/filespb"
)

// share is what an inode adds to the accounts of its owners.
type share struct {
	owners       quota.Owners
	bytes, names int64
}

func (in *inode) owners() quota.Owners {
	if in.hasQuota {
		return quota.Owners{UID: in.uid, GID: in.gid}
	}
	return quota.Owners{UID: in.uid, GID: in.gid, Project: in.project}
}

// share is zero for an inode that does not exist, and for the top directory, which has no name.
func (in *inode) share() share {
	if in.number == 0 || in.number == files.RootInode {
		return share{}
	}
	return share{in.owners(), int64(in.chargedBytes()), int64(in.extraLinks) + 1}
}

// chargedBytes returns the space of an inode's blocks, its extended attributes, its ACLs and its target.
func (in *inode) chargedBytes() uint64 {
	if in.is(syscall.S_IFLNK) {
		return in.size + in.xattrBytes
	}
	return in.blocks*files.BlockSize + in.xattrBytes + in.aclBytes
}

// overSize reports whether the files take more than the file system's size. A cache evicts files instead.
func (s *State) overSize() bool {
	return !s.Cache && s.used+s.Books.Reported() > s.Bytes/files.BlockSize
}

// mayLock reports whether the quotas allow the requesting node to take a file's write lock.
func (s *State) mayLock(in *inode) bool {
	return s.checksQuotas || s.Books.HasRoom(in.owners(), files.BlockSize, 0)
}

// ReportGrowth records an open session's report of its uncommitted blocks.
func (s *State) ReportGrowth(session files.Session, r *filespb.ReportGrowth) {
	open := map[files.Inode]quota.Uncommitted{}
	for _, g := range r.Files[:min(len(r.Files), files.MaxOpen)] {
		blocks := min(g.Blocks, maxFileBlocks)
		owners, added := quota.Owners{UID: g.Uid, GID: g.Gid, Project: files.Project(g.Project)}, int64(min(g.Added, blocks))
		switch in, errno := s.inode(files.Inode(g.Inode)); {
		case errno != 0:
			open[files.Inode(g.Inode)] = quota.Uncommitted{Owners: owners, Added: added, Removed: true, Committed: int64(blocks) - added}
		case in.version <= files.Clock(g.Version): // Otherwise a commit has overtaken the report.
			owners.Project = in.project // The node may have opened the file before it was labelled.
			open[in.number] = quota.Uncommitted{Owners: owners, Added: added}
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

// Nameless returns the open files that have been removed. The view must be no older than the holders.
func (v *View) Nameless(h *Holders) map[files.Inode]bool {
	nameless := map[files.Inode]bool{}
	for file := range h.Open {
		if _, exists := v.tree.Get(inodeKey(file)); !exists {
			nameless[file] = true
		}
	}
	return nameless
}
