package names

import (
	"cmp"
	"slices"
	"syscall"

	"strake/internal/files"
	"strake/internal/files/filespb"
)

// maxEvictions bounds the files that one transaction evicts.
const maxEvictions = 16384

// renew makes a file that was just committed the newest, and sets its stage.
func (s *State) renew(in *inode, oldVersion uint64, stage filespb.Commit_Stage) {
	key := pack(ages, oldVersion, in.number)
	where, _ := s.tree.Get(key)
	s.delete(key)
	s.put(pack(ages, in.version, in.number), where)
	switch stage {
	case filespb.Commit_RELEASED:
		in.stage = visible
	case filespb.Commit_CLOSED:
		in.stage = hiddenClosed
	default:
		in.stage = hiddenWriting
	}
}

// unlinkCached removes a file of a cache, which alone knows the names of its files.
func (s *State) unlinkCached(in *inode) (dir uint64, name []byte) {
	where, _ := s.tree.Get(pack(ages, in.version, in.number))
	name = []byte(unpack(where, &dir))
	s.unlink(dir, name, in)
	return dir, name
}

// renumber gives a complete file that is about to change a new inode, because its readers must never see a mix
// of two versions. The caller stores the inode.
func (s *State) renumber(in *inode, truncate bool) {
	var kept []extent
	if !truncate {
		kept = slices.Collect(s.extentsFrom(in.number, 0))
	}
	old := *in
	s.lastInode++
	in.number, in.version, in.extents = s.lastInode, s.clock, 0
	for _, e := range kept {
		s.delete(pack(extents, old.number, e.end()))
		s.putExtent(in, e)
	}
	if truncate {
		in.size, in.blocks = 0, 0
	}
	dir, name := s.unlinkCached(&old)
	s.names++
	s.link(dir, name, in)
}

// evict removes the oldest files until so many blocks are left and the index has room. It reports whether it removed any.
func (s *State) evict(blocks uint64) (some bool) {
	first := ""
	for range maxEvictions {
		if s.used <= blocks && !s.full() {
			break
		}
		var oldest inode
		for key := range s.tree.From(ages, first) {
			var version, number uint64
			unpack(key[1:], &version, &number)
			if in, errno := s.inode(number); errno == 0 && in.stage == visible && in.version < s.clock {
				first, oldest = key, in
				break
			}
		}
		if oldest.number == 0 {
			break
		}
		s.unlinkCached(&oldest)
		some = true
	}
	return some
}

func (s *State) evictToSize() { s.evict(min(s.Bytes, cmp.Or(s.CacheLimit, s.Bytes)) / files.BlockSize) }

// Evict brings a cache that is over its size nearer to that. A commit can leave it so, or a smaller size.
func (s *State) Evict(now int64) {
	if s.now = uint64(now); s.Cache {
		s.do(s.evictToSize)
	}
}

// A cache removes the empty directories at this depth or below. Those above may be where a program expects its files.
const leastEvictedDepth = 3

// EmptyDirectories looks at some names from a key on, and returns the requests that remove the directories which have
// been empty since a time. next is the key to go on with, or "" at the end.
func (v *View) EmptyDirectories(first string, since int64) (list []*filespb.Remove, next string) {
	for _, row := range v.rows(entries, first, maxEvictions) {
		var dir, number, kind uint64
		name := unpack(row.Key[1:], &dir)
		next = row.Key + "\x00"
		if unpack(row.Value, &number, &kind); kind<<12 != syscall.S_IFDIR {
			continue
		}
		if in, _ := v.inode(number); int64(in.ctime) < since && v.removable(&in, true) == 0 {
			if depth, _ := v.depth(number, 0); depth >= leastEvictedDepth {
				list = append(list, &filespb.Remove{Dir: dir, Name: []byte(name), Directory: true})
			}
		}
	}
	return list, next
}

// EvictDirectories removes those of a list that are still empty.
func (s *State) EvictDirectories(list []*filespb.Remove, now int64) {
	s.now = uint64(now)
	for _, r := range list {
		_ = s.transact(func() syscall.Errno { return s.remove(r) })
	}
}
