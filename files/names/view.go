package names

import (
	"iter"
	"strings"
	"syscall"

	"strake/files"
	"strake/files/kv"
	"strake/proto/filespb"
)

// rootMode lets every user create files at the top, and remove only their own.
const rootMode = syscall.S_IFDIR | syscall.S_ISVTX | 0o777

// Settings are the file system's settings, as the cell stores them.
type Settings struct {
	Bytes uint64
	Cache bool
	// AllowedFormat is the highest format version that the rows are allowed to use.
	AllowedFormat uint32
}

// View is the state at one clock. It is safe for concurrent use.
type View struct {
	Settings
	header
	tree     *kv.Tree
	features files.Features
}

// NewView returns the state in a tree. An empty tree is an empty file system.
func NewView(tree *kv.Tree, s Settings) *View {
	value, _ := tree.Get(headerRow)
	v := &View{Settings: s, header: headerOf(value), tree: tree}
	v.lastInode = max(v.lastInode, files.RootInode)
	v.features = v.findFeatures()
	return v
}

// Tree returns the rows, which the caller must not change.
func (v *View) Tree() *kv.Tree { return v.tree }

// Clock returns the number of the last transaction.
func (v *View) Clock() files.Clock { return v.clock }

// UsedBytes returns the size of all files' blocks.
func (v *View) UsedBytes() uint64 { return v.used * files.BlockSize }

// Names returns the number of entries in all directories.
func (v *View) Names() uint64 { return v.names }

// Format returns the format version that the rows need.
func (v *View) Format() uint32 { return v.format }

// Describe adds the clock and the usage to a reply.
func (v *View) Describe(r *filespb.Reply) *filespb.Reply {
	r.Clock = uint64(v.clock)
	r.Size = v.Bytes / files.BlockSize
	r.Used = v.used
	r.Names = v.names
	return r
}

// inode returns an inode, or ESTALE if it has been removed.
func (v *View) inode(number files.Inode) (inode, syscall.Errno) {
	key := inodeKey(number)
	if value, ok := v.tree.Get(key); ok {
		return inodeOf(key, value), 0
	}
	if number == files.RootInode { // It has no row until the first session is opened.
		return inode{number: number, mode: rootMode, parent: number}, 0
	}
	return inode{}, syscall.ESTALE
}

func (v *View) directory(number files.Inode) (inode, syscall.Errno) {
	dir, errno := v.inode(number)
	if errno == 0 && !dir.is(syscall.S_IFDIR) {
		errno = syscall.ENOTDIR
	}
	return dir, errno
}

func (v *View) regular(number files.Inode) (inode, syscall.Errno) {
	in, errno := v.inode(number)
	switch {
	case errno != 0 || in.is(syscall.S_IFREG):
		return in, errno
	case in.is(syscall.S_IFDIR):
		return in, syscall.EISDIR
	}
	return in, syscall.EINVAL
}

// child returns a directory, and the inode of a name in it. That inode's number is 0 if the name does not exist.
func (v *View) child(number files.Inode, name string) (dir, child inode, errno syscall.Errno) {
	dir, errno = v.directory(number)
	if errno == 0 {
		errno = checkName(name)
	}
	if errno != 0 {
		return dir, inode{}, errno
	}
	key := entryKey(number, name)
	value, exists := v.tree.Get(key)
	if !exists {
		return dir, inode{}, 0
	}
	child, errno = v.inode(entryOf(key, value).inode)
	if errno != 0 { // The rows contradict each other.
		return dir, inode{}, syscall.EIO
	}
	return dir, child, 0
}

func checkName(name string) syscall.Errno {
	switch {
	case len(name) > files.MaxName:
		return syscall.ENAMETOOLONG
	case name == "" || name == "." || name == ".." || strings.ContainsAny(name, "/\x00"):
		return syscall.EINVAL
	}
	return 0
}

// entriesFrom returns the entries whose keys have the given prefix, starting at the key first. The state
// must not change meanwhile.
func (v *View) entriesFrom(prefix, first string) iter.Seq[entry] {
	return func(yield func(entry) bool) {
		for key, value := range v.tree.From(prefix, first) {
			if !yield(entryOf(key, value)) {
				return
			}
		}
	}
}

// extentsFrom returns a file's extents that end after a block. The state must not change meanwhile.
func (v *View) extentsFrom(file files.Inode, block uint64) iter.Seq[extent] {
	return func(yield func(extent) bool) {
		for key, value := range v.tree.From(extentPrefix(file), extentKey(file, block+1)) {
			if !yield(extentOf(key, value)) {
				return
			}
		}
	}
}

// volume returns a data volume. If the volume does not exist, only its number is set.
func (v *View) volume(number files.VolumeNumber) (_ volume, exists bool) {
	key := volumeKey(number)
	value, exists := v.tree.Get(key)
	return volumeOf(key, value), exists
}

// Owner returns the owner of a session, if the session is open.
func (v *View) Owner(session files.Session) (owner string, open bool) {
	return v.tree.Get(sessionKey(session))
}

// SharesLocks reports whether a session keeps its programs' advisory locks in the index.
func (v *View) SharesLocks(session files.Session) bool {
	value, found := v.tree.Get(sharerKey(session))
	return found && value != lapsedMark
}

// UsesWriteLeases reports whether a session hands a file's write lock over when it is asked to.
func (v *View) UsesWriteLeases(session files.Session) bool { return !v.Cache && v.SharesLocks(session) }

// Sessions returns each session with its owner.
func (v *View) Sessions() iter.Seq2[files.Session, string] {
	return func(yield func(files.Session, string) bool) {
		for key, owner := range v.tree.From(sessions, "") {
			if !yield(sessionOf(key), owner) {
				return
			}
		}
	}
}

// all makes View.rows return every row.
const all = -1

// rows returns a copy of the rows with the given prefix, starting at the key first. most limits their
// number. It is for callers that change the rows, which is not allowed during an iteration.
func (v *View) rows(prefix, first string, most int) (list []kv.Entry) {
	for key, value := range v.tree.From(prefix, first) {
		list = append(list, kv.Entry{Key: key, Value: value})
		if len(list) == most {
			break
		}
	}
	return list
}

func (v *View) hasRows(prefix string) bool { return len(v.rows(prefix, "", 1)) > 0 }
