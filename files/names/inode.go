package names

import (
	"syscall"
	"time"

	"strake/files"
	"strake/proto/filespb"
)

// stage says whether other nodes can open a file. Only the files of a cache are ever hidden.
type stage uint64

// The values are stored.
const (
	visible       stage = 0
	hiddenWriting stage = 1 // its writer has it open
	hiddenClosed  stage = 2 // its writer has closed a descriptor, and has yet to release the last one
)

// inode is a decoded row of the table of inodes.
type inode struct {
	number         files.Inode
	mode, uid, gid uint32
	size           uint64        // in bytes
	blocks         uint64        // the sum of its extents
	extents        uint64        // the number of its extents
	version        files.Clock   // of its last commit, or of its creation
	parent         files.Inode   // set only for a directory
	writer         files.Session // the session that has its write lock, or 0
	stage          stage
	extraLinks     uint32 // the number of its names, minus one
	xattrBytes     uint64 // the names and values of its extended attributes

	accessACL, defaultACL aclID
	aclBytes              uint64        // the sizes of both, which count for the quotas even if other inodes share the rows
	project               files.Project // its label
	// hasQuota says that it is the top directory of its project. The project does not count that directory itself.
	hasQuota bool

	mtime, ctime, atime int64 // in Unix nanoseconds
	// closedAt is the name server's time at which the file became hiddenClosed. It means nothing in
	// other stages. A row leaves it out if it equals ctime, as it always did before release 0.5.0.
	closedAt int64
}

func (in *inode) kind() uint32        { return in.mode & syscall.S_IFMT }
func (in *inode) is(kind uint32) bool { return in.kind() == kind }

func inodeKey(number files.Inode) string { return pack(inodes, uint64(number)) }

// encode stores the other times as their difference from mtime, which is usually 0 and so takes one byte.
func (in *inode) encode() string {
	value := pack("", uint64(in.mode), uint64(in.uid), uint64(in.gid), in.size, in.blocks, in.extents,
		uint64(in.version), uint64(in.parent), uint64(in.writer), uint64(in.stage),
		uint64(in.mtime), uint64(in.mtime^in.ctime), uint64(in.mtime^in.atime))
	var closedAt, hasQuota uint64
	if in.stage == hiddenClosed {
		closedAt = uint64(in.ctime ^ in.closedAt)
	}
	if in.hasQuota {
		hasQuota = 1
	}
	optional := []uint64{uint64(in.extraLinks), in.xattrBytes, closedAt, uint64(in.project), in.aclBytes, uint64(in.accessACL), uint64(in.defaultACL), hasQuota}
	for len(optional) > 0 && optional[len(optional)-1] == 0 {
		optional = optional[:len(optional)-1]
	}
	if len(optional) == 0 {
		return value
	}
	return pack(value, optional...)
}

func inodeOf(key, value string) inode {
	k, v := keyDecoder(key), decoder{value}
	in := inode{
		number:  k.inode(),
		mode:    uint32(v.number()),
		uid:     uint32(v.number()),
		gid:     uint32(v.number()),
		size:    v.number(),
		blocks:  v.number(),
		extents: v.number(),
		version: v.clock(),
		parent:  v.inode(),
		writer:  v.session(),
		stage:   stage(v.number()),
		mtime:   int64(v.number()),
	}
	in.ctime = in.mtime ^ int64(v.number())
	in.atime = in.mtime ^ int64(v.number())
	in.extraLinks = uint32(v.number())
	in.xattrBytes = v.number()
	in.closedAt = in.ctime ^ int64(v.number())
	in.project = files.Project(v.number())
	in.aclBytes = v.number()
	in.accessACL, in.defaultACL = aclID(v.number()), aclID(v.number())
	in.hasQuota = v.number() != 0
	return in
}

func (v *View) attr(in *inode) *filespb.Attr {
	a := &filespb.Attr{
		Inode:   uint64(in.number),
		Mode:    in.mode,
		Uid:     in.uid,
		Gid:     in.gid,
		Size:    in.size,
		Blocks:  in.blocks,
		Atime:   in.atime,
		Mtime:   in.mtime,
		Ctime:   in.ctime,
		Version: uint64(in.version),

		ExtraLinks: in.extraLinks,
		HasXattrs:  in.xattrBytes > 0,
		Project:    uint32(in.project),
	}
	v.addACLs(in, a)
	return a
}

// hidden returns the error for opening a file that is not complete, or 0.
func (in *inode) hidden() syscall.Errno {
	switch in.stage {
	case visible:
		return 0
	case hiddenClosed: // It is probably about to be complete, so the node asks again.
		return syscall.EAGAIN
	}
	return syscall.ENOENT
}

// hiddenFrom reports whether the file is incomplete, and another session is writing it.
func (in *inode) hiddenFrom(session files.Session) bool {
	return in.stage != visible && in.writer != session
}

// releaseDelay is how long after a close a cache lists a file that is not complete yet. The last close is followed by its
// release at once, and a lookup waits for that. A file that stays hidden for longer has other descriptors.
const releaseDelay = time.Second

// listedFor reports whether a session sees the inode in its directory, at a time in Unix nanoseconds.
func (in *inode) listedFor(session files.Session, now int64) bool {
	justClosed := in.stage == hiddenClosed && now-in.closedAt < int64(releaseDelay)
	return !in.hiddenFrom(session) || justClosed
}
