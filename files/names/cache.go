package names

import (
	"slices"
	"syscall"

	"strake/files"
	"strake/proto/filespb"
)

// maxEvictions bounds the files that one transaction evicts. In this file, a cache is a file system in
// cache mode, which evicts its oldest files, and hides a file from other nodes until it is complete (see
// stage).
const maxEvictions = 16384

// renew moves a file that was just committed to the end of the eviction order, and sets its stage. The
// caller stores the inode.
func (s *State) renew(in *inode, oldVersion files.Clock, stage filespb.Commit_Stage) {
	oldKey := ageKey(oldVersion, in.number)
	place, _ := s.tree.Get(oldKey)
	s.delete(oldKey)
	s.put(ageKey(in.version, in.number), place)
	switch stage {
	case filespb.Commit_RELEASED:
		in.stage = visible
	case filespb.Commit_CLOSED:
		in.stage = hiddenClosed
		in.closedAt = s.now
	default:
		in.stage = hiddenWriting
	}
}

// unlinkCached removes a file by its inode, and returns where it was. Only a cache stores a file's location
// by its inode.
func (s *State) unlinkCached(in *inode) (dir files.Inode, name string) {
	place, _ := s.tree.Get(ageKey(in.version, in.number))
	dir, name = placeOf(place)
	s.unlink(dir, name, in)
	return dir, name
}

// renumber gives a complete file that is about to change a new inode, because its readers must never see a mix
// of two versions. The caller stores the inode.
func (s *State) renumber(in *inode, truncate bool) {
	old := *in
	s.lastInode++
	in.number = s.lastInode
	in.version = s.clock
	in.extents = 0
	if truncate {
		in.size, in.blocks = 0, 0
	} else {
		for _, e := range slices.Collect(s.extentsFrom(old.number, 0)) {
			s.delete(extentKey(old.number, e.end()))
			s.putExtent(in, e)
		}
	}
	dir, name := s.unlinkCached(&old)
	s.names++
	s.link(dir, name, in)
}

// evict removes the oldest files until at most blocksLeft blocks are in use and the index has room. It
// reports whether it removed any.
func (s *State) evict(blocksLeft uint64) (some bool) {
	from := ""
	for range maxEvictions {
		if s.used <= blocksLeft && !s.full() {
			break
		}
		oldest, found := s.oldestComplete(from)
		if !found {
			break
		}
		from = ageKey(oldest.version, oldest.number)
		s.unlinkCached(&oldest)
		some = true
	}
	return some
}

// oldestComplete returns the first evictable file in the eviction order, starting at the key from.
// It skips the file that the current transaction commits.
func (s *State) oldestComplete(from string) (_ inode, found bool) {
	for key := range s.tree.From(ages, from) {
		in, errno := s.inode(fileOfAge(key))
		if errno == 0 && in.stage == visible && in.version < s.clock {
			return in, true
		}
	}
	return inode{}, false
}

func (s *State) evictToSize() {
	size := s.Bytes
	if s.CacheLimit != 0 {
		size = min(size, s.CacheLimit)
	}
	s.evict(size / files.BlockSize)
}

// evictOnRequest serves a node that has found the cell full, or a file's data lost. It fails if there is nothing to evict.
func (s *State) evictOnRequest(r *filespb.Evict) syscall.Errno {
	if !s.Cache {
		return syscall.ENOSPC
	}
	if r.GetInode() != 0 {
		return s.evictFile(files.Inode(r.Inode))
	}
	evicted := s.evict(s.used - min(s.used, r.GetBlocks()))
	if !evicted {
		return syscall.ENOSPC
	}
	return 0
}

func (s *State) evictFile(file files.Inode) syscall.Errno {
	in, errno := s.regular(file)
	if errno != 0 {
		return errno
	}
	if in.stage != visible { // An incomplete file is left to its writer.
		return syscall.EBUSY
	}
	s.unlinkCached(&in)
	return 0
}

// evictUnlisted prepares the removal of a directory that a session sees as empty. It removes the files that other nodes
// are still writing there, as rm -rf would on a local disk. If the removal fails, so does the transaction.
func (s *State) evictUnlisted(session files.Session, r *filespb.Remove) {
	if !s.Cache || !r.GetDirectory() {
		return
	}
	_, dir, _ := s.child(files.Inode(r.Dir), string(r.Name))
	var unlisted []inode
	for e := range s.entriesFrom(entryPrefix(dir.number), "") {
		in, _ := s.inode(e.inode)
		if in.listedFor(session, s.now) {
			return
		}
		unlisted = append(unlisted, in)
	}
	for _, in := range unlisted {
		s.unlinkCached(&in)
	}
}

// Evict removes some files from a cache that exceeds its size limit. A commit or a change of the limit can
// leave a cache in that state.
func (s *State) Evict(now int64) {
	s.now = now
	if s.Cache {
		s.do(s.evictToSize)
	}
}

// A cache removes the empty directories at this depth or below. It keeps shallower directories, because a
// program may expect them to exist.
const minEvictedDepth = 3

// EmptyDirectories scans a batch of names, starting at the key first. It returns Remove requests for the
// directories that have been empty since the given time. next is the key to resume from, or "" at the end.
func (v *View) EmptyDirectories(first string, since int64) (list []*filespb.Remove, next string) {
	for _, row := range v.rows(entries, first, maxEvictions) {
		next = after(row.Key)
		e := entryOf(row.Key, row.Value)
		if e.kind != syscall.S_IFDIR {
			continue
		}
		in, _ := v.inode(e.inode)
		longEmpty := in.ctime < since && v.removable(&in, true) == 0
		if longEmpty && v.depth(e.inode) >= minEvictedDepth {
			list = append(list, &filespb.Remove{Dir: uint64(e.dir), Name: []byte(e.name), Directory: true})
		}
	}
	return list, next
}

// EvictDirectories removes the listed directories that are still empty.
func (s *State) EvictDirectories(list []*filespb.Remove, now int64) {
	s.now = now
	for _, r := range list {
		_ = s.transact(func() syscall.Errno { return s.remove(r, &filespb.Reply{}) }) // A directory that is no longer empty stays.
	}
}
