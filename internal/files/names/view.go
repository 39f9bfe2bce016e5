package names

import (
	"iter"
	"slices"
	"syscall"

	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/kv"
)

const (
	// pageEntries is the most entries that one List returns.
	pageEntries = 1024
	// fewExtents is the most extents that a Lookup returns, which saves the Open.
	fewExtents = 16
	// rootMode lets every user create files at the top, and remove only their own.
	rootMode = syscall.S_IFDIR | syscall.S_ISVTX | 0o777
)

// Settings are those of the file system in the cell.
type Settings struct {
	Bytes uint64
	Cache bool
}

// View is the state at one clock. It is safe for concurrent use.
type View struct {
	Settings
	header
	tree *kv.Tree
}

// NewView returns the state in a tree. An empty tree is an empty file system.
func NewView(tree *kv.Tree, s Settings) *View {
	v := &View{Settings: s, tree: tree}
	value, _ := tree.Get(headerRow)
	unpack(value, &v.clock, &v.lastInode, &v.lastVolume, &v.used, &v.names)
	v.lastInode = max(v.lastInode, files.RootInode)
	return v
}

// Tree returns the rows, which the caller must not change.
func (v *View) Tree() *kv.Tree { return v.tree }

// Clock returns the number of the last transaction.
func (v *View) Clock() uint64 { return v.clock }

// UsedBytes returns the size of all files' blocks.
func (v *View) UsedBytes() uint64 { return v.used * files.BlockSize }

// Describe adds the clock and the usage to a reply.
func (v *View) Describe(r *filespb.Reply) *filespb.Reply {
	r.Clock, r.Size, r.Used, r.Names = v.clock, v.Bytes/files.BlockSize, v.used, v.names
	return r
}

// Reads reports whether a request is one for Read.
func Reads(r *filespb.Request) bool {
	return r.GetLookup() != nil || r.GetGetAttr() != nil || r.GetList() != nil || r.GetOpen() != nil && !r.GetOpen().GetWrite()
}

// Read answers a request that changes nothing. It does not check the session.
func (v *View) Read(r *filespb.Request) *filespb.Reply {
	reply, errno := &filespb.Reply{}, syscall.EINVAL
	switch op := r.Op.(type) {
	case *filespb.Request_Lookup:
		errno = v.lookup(r.Session, op.Lookup, reply)
	case *filespb.Request_GetAttr:
		errno = v.getAttr(op.GetAttr.GetInode(), reply)
	case *filespb.Request_List:
		errno = v.list(r.Session, op.List, reply)
	case *filespb.Request_Open:
		errno = v.openForReading(op.Open.GetInode(), reply)
	}
	reply.Errno = uint32(errno)
	return v.Describe(reply)
}

func (v *View) inode(number uint64) (inode, syscall.Errno) {
	value, ok := v.tree.Get(pack(inodes, number))
	switch {
	case ok:
		return inodeOf(number, value), 0
	case number == files.RootInode:
		return inode{number: number, mode: rootMode, parent: number}, 0
	}
	return inode{}, syscall.ESTALE
}

func (v *View) directory(number uint64) (inode, syscall.Errno) {
	dir, errno := v.inode(number)
	if errno == 0 && !dir.is(syscall.S_IFDIR) {
		errno = syscall.ENOTDIR
	}
	return dir, errno
}

func (v *View) regular(number uint64) (inode, syscall.Errno) {
	in, errno := v.inode(number)
	switch {
	case errno != 0 || in.is(syscall.S_IFREG):
		return in, errno
	case in.is(syscall.S_IFDIR):
		return in, syscall.EISDIR
	}
	return in, syscall.EINVAL
}

func entryKey(dir uint64, name []byte) string { return pack(entries, dir) + string(name) }

// child returns a directory, and the inode of a name in it, whose number is 0 if there is none.
func (v *View) child(number uint64, name []byte) (dir, child inode, errno syscall.Errno) {
	switch dir, errno = v.directory(number); {
	case errno != 0:
		return dir, child, errno
	case len(name) > files.MaxName:
		return dir, child, syscall.ENAMETOOLONG
	case len(name) == 0 || string(name) == "." || string(name) == ".." || slices.Contains(name, '/') || slices.Contains(name, 0):
		return dir, child, syscall.EINVAL
	}
	if value, ok := v.tree.Get(entryKey(number, name)); ok {
		unpack(value, &child.number)
		if child, errno = v.inode(child.number); errno != 0 {
			errno = syscall.EIO
		}
	}
	return dir, child, errno
}

// hidden returns the error for a file that is not complete. After a close, it is probably about to be.
func (in *inode) hidden() syscall.Errno {
	switch in.stage {
	case visible:
		return 0
	case hiddenClosed:
		return syscall.EAGAIN
	}
	return syscall.ENOENT
}

func (v *View) lookup(session uint64, r *filespb.Lookup, reply *filespb.Reply) syscall.Errno {
	_, in, errno := v.child(r.GetDir(), r.GetName())
	switch {
	case errno != 0:
		return errno
	case in.number == 0:
		return syscall.ENOENT
	case in.stage != visible && in.writer != session:
		return in.hidden()
	case in.is(syscall.S_IFREG) && in.stage == visible && in.extents <= fewExtents:
		v.addExtents(in.number, reply)
	}
	v.addAttributes(&in, reply)
	return 0
}

// addAttributes also adds the target of a symbolic link, so that the node can follow one that is removed a moment later.
func (v *View) addAttributes(in *inode, reply *filespb.Reply) {
	reply.Attr = in.attr()
	if in.is(syscall.S_IFLNK) {
		target, _ := v.tree.Get(pack(targets, in.number))
		reply.Target = []byte(target)
	}
}

func (v *View) getAttr(number uint64, reply *filespb.Reply) syscall.Errno {
	in, errno := v.inode(number)
	if errno != 0 {
		return errno
	}
	v.addAttributes(&in, reply)
	return 0
}

// list returns a page of entries. The first page begins with "..".
func (v *View) list(session uint64, r *filespb.List, reply *filespb.Reply) syscall.Errno {
	dir, errno := v.directory(r.GetDir())
	if errno != 0 {
		return errno
	}
	if len(r.After) == 0 {
		reply.Entries = append(reply.Entries, &filespb.Entry{Name: []byte(".."), Inode: dir.parent, Mode: syscall.S_IFDIR})
	}
	prefix := pack(entries, dir.number)
	for key, value := range v.tree.From(prefix, prefix+string(r.After)+"\x00") {
		if reply.More = len(reply.Entries) == pageEntries; reply.More {
			break
		}
		var number, kind uint64
		unpack(value, &number, &kind)
		e := &filespb.Entry{Name: []byte(key[len(prefix):]), Inode: number, Mode: uint32(kind << 12)}
		if v.Cache || r.Attributes {
			in, _ := v.inode(number)
			if in.stage == hiddenWriting && in.writer != session {
				continue
			}
			if r.Attributes {
				e.Attr = in.attr()
			}
		}
		reply.Entries = append(reply.Entries, e)
	}
	return 0
}

func (v *View) openForReading(number uint64, reply *filespb.Reply) syscall.Errno {
	in, errno := v.regular(number)
	if errno == 0 {
		errno = in.hidden()
	}
	if errno == 0 {
		reply.Attr = in.attr()
		v.addExtents(number, reply)
	}
	return errno
}

// extentsFrom returns a file's extents that end after a block.
func (v *View) extentsFrom(number, block uint64) iter.Seq[extent] {
	return func(yield func(extent) bool) {
		for key, value := range v.tree.From(pack(extents, number), pack(extents, number, block+1)) {
			if _, e := extentOf(key, value); !yield(e) {
				return
			}
		}
	}
}

func (v *View) addExtents(number uint64, reply *filespb.Reply) {
	reply.HasExtents = true
	for e := range v.extentsFrom(number, 0) {
		reply.Extents = append(reply.Extents, &filespb.Extent{Block: e.block, Count: e.count, Volume: e.volume, Address: e.address})
		if !slices.ContainsFunc(reply.Positions, func(p *filespb.VolumePosition) bool { return p.Volume == e.volume }) {
			vol, _ := v.volume(e.volume)
			reply.Positions = append(reply.Positions, &filespb.VolumePosition{Volume: e.volume, Epoch: vol.epoch, Seq: vol.seq})
		}
	}
}

func (v *View) volume(number uint64) (volume, bool) {
	key := pack(volumes, number)
	value, ok := v.tree.Get(key)
	return volumeOf(key, value), ok
}

// Owner returns the owner of a session, if that is open.
func (v *View) Owner(session uint64) (owner string, open bool) {
	return v.tree.Get(pack(sessions, session))
}

// Sessions returns each session with its owner.
func (v *View) Sessions() iter.Seq2[uint64, string] {
	return func(yield func(uint64, string) bool) {
		for key, owner := range v.tree.From(sessions, "") {
			var id uint64
			if unpack(key[1:], &id); !yield(id, owner) {
				return
			}
		}
	}
}

// rows returns up to most rows of a prefix from a key on, for a caller that changes them.
func (v *View) rows(prefix, first string, most int) (list []kv.Entry) {
	for key, value := range v.tree.From(prefix, first) {
		if list = append(list, kv.Entry{Key: key, Value: value}); len(list) == most {
			break
		}
	}
	return list
}
