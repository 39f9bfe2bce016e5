package names

import (
	"fmt"
	"slices"
	"strconv"
	"syscall"

	"strake/internal/files"
	"strake/internal/files/kv"
)

// lostAndFound is the directory in which a salvage shows what has lost its name.
const lostAndFound = "lost+found"

// Salvaged is a View of what is left of a damaged index. It exists only in memory.
type Salvaged struct {
	*View
	// Damaged holds the files whose extents are incomplete. Reading one fails.
	Damaged map[uint64]bool
	// Uncertain holds the files that were written both before and after a gap. If the gap overwrote some of their blocks in
	// place and the old ones are still stored, they read as those.
	Uncertain map[uint64]bool
	// Problems names what is left out.
	Problems []string
}

type salvager struct {
	*State
	out      *Salvaged
	gaps     []files.Gap
	uid, gid uint64
	reached  map[uint64]bool
	found    uint64 // the inode of lostAndFound, or 0
}

// Salvage makes a directory tree of the rows that are left. A directory whose attributes are lost belongs to uid and gid.
func Salvage(tree *kv.Tree, settings Settings, gaps []files.Gap, uid, gid uint32) *Salvaged {
	s := &salvager{State: NewState(NewView(tree, settings)), gaps: gaps, uid: uint64(uid), gid: uint64(gid),
		out: &Salvaged{Damaged: map[uint64]bool{}, Uncertain: map[uint64]bool{}}, reached: map[uint64]bool{files.RootInode: true}}
	s.names, s.used = 0, 0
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

// set and unset change a row without logging it.
func (s *salvager) set(key, value string) { s.tree.Apply(kv.Entry{Key: key, Value: value}) }
func (s *salvager) unset(key string)      { s.tree.Apply(kv.Entry{Key: key, Deleted: true}) }

// candidates returns all inodes that may turn out to have no path. Those without any name come first, so that what
// lies below them keeps its name. It also raises lastInode, whose row may be lost.
func (s *salvager) candidates() []uint64 {
	named := map[uint64]bool{}
	var list []uint64
	for key, value := range s.tree.From(entries, "") {
		var dir, number uint64
		unpack(key[1:], &dir)
		unpack(value, &number)
		named[number] = true
		if len(list) == 0 || list[len(list)-1] != dir {
			list = append(list, dir)
		}
		s.lastInode = max(s.lastInode, dir, number)
	}
	for key := range s.tree.From(inodes, "") {
		var number uint64
		unpack(key[1:], &number)
		list = append(list, number)
		s.lastInode = max(s.lastInode, number)
	}
	nameless := slices.DeleteFunc(slices.Clone(list), func(number uint64) bool { return named[number] })
	return append(nameless, list...)
}

// walk mends all that lies below a directory.
func (s *salvager) walk(top uint64, topPath string) {
	type directory struct {
		number uint64
		path   string
	}
	for queue := []directory{{top, topPath}}; len(queue) > 0; queue = queue[1:] {
		dir := queue[0]
		prefix := pack(entries, dir.number)
		for _, row := range s.rows(prefix, "", all) {
			var number, kind uint64
			unpack(row.Value, &number, &kind)
			path := dir.path + "/" + row.Key[len(prefix):]
			switch {
			case !s.mend(dir.number, number, kind<<12, path):
				s.unset(row.Key)
			case kind<<12 == syscall.S_IFDIR:
				queue = append(queue, directory{number, path})
			}
		}
	}
}

// mend makes an inode of some kind fit to be shown in a directory, or reports false.
func (s *salvager) mend(dir, number, kind uint64, path string) bool {
	in, errno := s.inode(number)
	_, hasTarget := s.tree.Get(pack(targets, number))
	switch {
	case kind == syscall.S_IFDIR && s.reached[number]: // the log has lost a rename
		return false
	case kind == syscall.S_IFDIR:
		if errno != 0 || !in.is(kind) {
			in = inode{number: number, mode: syscall.S_IFDIR | 0o700, uid: s.uid, gid: s.gid}
		}
		in.parent = dir
		s.set(pack(inodes, number), in.encode())
	case errno != 0 || !in.is(kind) || kind == syscall.S_IFLNK && !hasTarget:
		if len(s.out.Problems) < maxProblems {
			s.out.Problems = append(s.out.Problems, fmt.Sprintf("%q: the index has lost all but its name", path))
		}
		return false
	case kind == syscall.S_IFREG && !s.reached[number]:
		s.mendFile(&in)
	}
	s.reached[number] = true
	s.names++
	return true
}

// mendFile makes all reads of a file fail unless its extents are those of its version.
func (s *salvager) mendFile(in *inode) {
	list := slices.Collect(s.extentsFrom(in.number, 0))
	var blocks, end uint64
	whole, oldest, newest := uint64(len(list)) == in.extents, in.version, uint64(0)
	for _, e := range list {
		whole = whole && e.block >= end && e.end() <= files.Blocks(in.size) && e.born <= in.version
		blocks, end = blocks+e.count, e.end()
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
		s.unset(pack(extents, in.number, e.end()))
	}
	blocks = files.Blocks(in.size)
	if blocks > 0 {
		s.set(pack(extents, in.number, blocks), pack("", blocks)) // in volume 0, which never exists
	}
}

// adopt shows an inode that has no path in lostAndFound, under its number.
func (s *salvager) adopt(number uint64) {
	kind := uint64(syscall.S_IFDIR) // only a directory is known without its inode
	if in, errno := s.inode(number); errno == 0 {
		kind = in.mode & syscall.S_IFMT
	}
	if s.found == 0 {
		s.found = s.makeLostAndFound()
	}
	name := "#" + strconv.FormatUint(number, 10)
	path := "/" + lostAndFound + "/" + name
	if !s.mend(s.found, number, kind, path) {
		return
	}
	s.set(entryKey(s.found, []byte(name)), pack("", number, kind>>12))
	if kind == syscall.S_IFDIR {
		s.walk(number, path)
	}
}

// makeLostAndFound returns a new directory at the top. Only the salvaging user may enter it, because the modes of the
// directories that its files were in are unknown.
func (s *salvager) makeLostAndFound() uint64 {
	name := lostAndFound
	for {
		if _, taken := s.tree.Get(entryKey(files.RootInode, []byte(name))); !taken {
			break
		}
		name += "+"
	}
	s.lastInode++
	s.mend(files.RootInode, s.lastInode, syscall.S_IFDIR, "")
	s.set(entryKey(files.RootInode, []byte(name)), pack("", s.lastInode, syscall.S_IFDIR>>12))
	return s.lastInode
}
