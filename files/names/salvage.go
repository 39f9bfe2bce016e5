package names

import (
	"fmt"
	"slices"
	"strconv"
	"syscall"

	"strake/files"
	"strake/files/kv"
)

// lostAndFound is the directory in which a salvage places the inodes that have lost their names.
const lostAndFound = "lost+found"

// Salvaged is a View of what is left of a damaged index. It exists only in memory.
type Salvaged struct {
	*View
	// Damaged holds the files whose extents are incomplete. Reading one fails.
	Damaged map[files.Inode]bool
	// Uncertain holds the files that were written both before and after a gap. If the gap overwrote some of their blocks in
	// place and the old blocks are still stored, reads return the old data.
	Uncertain map[files.Inode]bool
	// Problems names what is left out.
	Problems []string
}

type salvager struct {
	*State
	out      *Salvaged
	gaps     []files.Gap
	uid, gid uint32
	reached  map[files.Inode]bool
	found    files.Inode // the inode of lostAndFound, or 0
}

// Salvage makes a directory tree of the rows that are left. A directory whose attributes are lost belongs to uid and gid.
func Salvage(tree *kv.Tree, settings Settings, gaps []files.Gap, uid, gid uint32) *Salvaged {
	s := &salvager{
		State:   NewState(NewView(tree, settings)),
		out:     &Salvaged{Damaged: map[files.Inode]bool{}, Uncertain: map[files.Inode]bool{}},
		gaps:    gaps,
		uid:     uid,
		gid:     gid,
		reached: map[files.Inode]bool{files.RootInode: true},
	}
	s.names, s.used = 0, 0 // The walk counts them again.
	orphans := s.candidates()
	s.walk(files.RootInode, "")
	for _, number := range orphans {
		if !s.reached[number] {
			s.adopt(number)
		}
	}
	s.out.View = &s.View
	return s.out
}

// These methods change a row without logging it.
func (s *salvager) set(key, value string) { s.tree.Apply(kv.Entry{Key: key, Value: value}) }
func (s *salvager) unset(key string)      { s.tree.Apply(kv.Entry{Key: key, Deleted: true}) }
func (s *salvager) setEntry(e entry)      { s.set(e.key(), e.encode()) }

// candidates returns all inodes that may turn out to have no path. Those without any name come first, so that what
// lies below them keeps its name. It also raises lastInode, whose row may be lost.
func (s *salvager) candidates() []files.Inode {
	named := map[files.Inode]bool{}
	var list []files.Inode
	for e := range s.entriesFrom(entries, "") {
		named[e.inode] = true
		if len(list) == 0 || list[len(list)-1] != e.dir {
			list = append(list, e.dir)
		}
		s.lastInode = max(s.lastInode, e.dir, e.inode)
	}
	for key, value := range s.tree.From(inodes, "") {
		number := inodeOf(key, value).number
		list = append(list, number)
		s.lastInode = max(s.lastInode, number)
	}
	nameless := slices.DeleteFunc(slices.Clone(list), func(number files.Inode) bool { return named[number] })
	return append(nameless, list...)
}

// walk repairs everything below a directory.
func (s *salvager) walk(top files.Inode, topPath string) {
	for queue := []directoryAt{{top, topPath}}; len(queue) > 0; queue = queue[1:] {
		dir := queue[0]
		for _, row := range s.rows(entryPrefix(dir.number), "", all) {
			e := entryOf(row.Key, row.Value)
			path := dir.path + "/" + e.name
			shown := s.repair(dir.number, e.inode, e.kind, path)
			if !shown {
				s.unset(row.Key)
			} else if e.kind == syscall.S_IFDIR {
				queue = append(queue, directoryAt{e.inode, path})
			}
		}
	}
}

// repair fixes up an inode of the given kind so that it can be shown in a directory. It reports false if
// that is impossible.
func (s *salvager) repair(dir, number files.Inode, kind uint32, path string) bool {
	in, errno := s.inode(number)
	_, hasTarget := s.tree.Get(targetKey(number))
	switch {
	case kind == syscall.S_IFDIR && s.reached[number]: // the log has lost a rename
		return false
	case kind == syscall.S_IFDIR:
		if errno != 0 || !in.is(kind) {
			in = inode{number: number, mode: syscall.S_IFDIR | 0o700, uid: s.uid, gid: s.gid}
		}
		in.parent = dir
		s.set(inodeKey(number), in.encode())
	case errno != 0 || !in.is(kind) || kind == syscall.S_IFLNK && !hasTarget:
		if len(s.out.Problems) < maxProblems {
			s.out.Problems = append(s.out.Problems, fmt.Sprintf("%q: only its name can be read from the index", path))
		}
		return false
	case kind == syscall.S_IFREG && !s.reached[number]:
		s.repairFile(&in)
	}
	s.reached[number] = true
	s.names++
	return true
}

// repairFile makes all reads of a file fail unless its extents match its version.
func (s *salvager) repairFile(in *inode) {
	list := slices.Collect(s.extentsFrom(in.number, 0))
	var blocks, end uint64
	whole := uint64(len(list)) == in.extents
	oldest, newest := in.version, files.Clock(0)
	for _, e := range list {
		whole = whole && e.block >= end && e.end() <= files.Blocks(in.size) && e.born <= in.version
		blocks += e.count
		end = e.end()
		oldest, newest = min(oldest, e.born), max(newest, e.born)
	}
	for _, gap := range s.gaps {
		if oldest <= gap.After && in.version > gap.After {
			s.out.Uncertain[in.number] = true
			lastCommitLeft := in.version >= gap.Before || newest == in.version
			whole = whole && lastCommitLeft
		}
	}
	if whole && blocks == in.blocks {
		s.used += blocks
		return
	}
	delete(s.out.Uncertain, in.number)
	s.out.Damaged[in.number] = true
	for _, e := range list {
		s.unset(extentKey(in.number, e.end()))
	}
	blocks = files.Blocks(in.size)
	if blocks > 0 {
		unreadable := extent{span: span{volume: 0, count: blocks}} // Volume 0 never exists.
		s.set(extentKey(in.number, blocks), unreadable.encode())
	}
}

// adopt links an unreachable inode into lostAndFound, with its number as its name.
func (s *salvager) adopt(number files.Inode) {
	kind := uint32(syscall.S_IFDIR) // only a directory is known without its inode
	if in, errno := s.inode(number); errno == 0 {
		kind = in.kind()
	}
	if s.found == 0 {
		s.found = s.makeLostAndFound()
	}
	name := "#" + strconv.FormatUint(uint64(number), 10)
	path := "/" + lostAndFound + "/" + name
	if !s.repair(s.found, number, kind, path) {
		return
	}
	s.setEntry(entry{s.found, name, number, kind})
	if kind == syscall.S_IFDIR {
		s.walk(number, path)
	}
}

// makeLostAndFound returns a new directory at the top. Only the salvaging user may enter it, because the modes of the
// directories that its files were in are unknown.
func (s *salvager) makeLostAndFound() files.Inode {
	name := lostAndFound
	for {
		if _, taken := s.tree.Get(entryKey(files.RootInode, name)); !taken {
			break
		}
		name += "+"
	}
	s.lastInode++
	s.repair(files.RootInode, s.lastInode, syscall.S_IFDIR, "")
	s.setEntry(entry{files.RootInode, name, s.lastInode, syscall.S_IFDIR})
	return s.lastInode
}
