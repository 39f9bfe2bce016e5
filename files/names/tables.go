package names

import (
	"strake/files"
)

// The tables, by the first byte of their keys. The package comment lists their rows.
const (
	headerRow = "H"

	inodes  = "i"
	entries = "e"
	targets = "l"
	xattrs  = "t"
	extents = "x"
	ages    = "o"
	acls    = "c"

	projects   = "p"
	unlabelled = "q"

	sessions   = "s"
	replies    = "r"
	sharers    = "n"
	writeLocks = "k"
	grants     = "w"

	locksByFile    = "a"
	locksBySession = "b"

	volumes   = "v"
	unclaimed = "u"
	garbage   = "g"
	held      = "h"
	discards  = "d"
)

// header holds the counters of a file system.
type header struct {
	clock      files.Clock
	lastInode  files.Inode
	lastVolume files.VolumeNumber
	used       uint64 // the blocks of all files
	names      uint64 // the entries of all directories
	format     uint32 // the version that the rows need
	lastACL    aclID
}

func (h header) encode() string {
	value := pack("", uint64(h.clock), uint64(h.lastInode), uint64(h.lastVolume), h.used, h.names)
	switch {
	case h.lastACL != 0:
		return pack(value, uint64(h.format), uint64(h.lastACL))
	case h.format > files.FirstFormat:
		return pack(value, uint64(h.format))
	}
	return value
}

func headerOf(value string) header {
	d := decoder{value}
	h := header{clock: d.clock(), lastInode: d.inode(), lastVolume: d.volume(), used: d.number(), names: d.number()}
	h.format = max(uint32(d.number()), files.FirstFormat)
	h.lastACL = aclID(d.number())
	return h
}

// entry is a name in a directory.
type entry struct {
	dir   files.Inode
	name  string
	inode files.Inode
	kind  uint32 // the bits of the inode's mode that syscall.S_IFMT selects
}

// kindShift makes the kind of an inode a small number.
const kindShift = 12

func entryPrefix(dir files.Inode) string           { return pack(entries, uint64(dir)) }
func entryKey(dir files.Inode, name string) string { return entryPrefix(dir) + name }

func (e entry) key() string    { return entryKey(e.dir, e.name) }
func (e entry) encode() string { return pack("", uint64(e.inode), uint64(e.kind>>kindShift)) }

func entryOf(key, value string) entry {
	k, v := keyDecoder(key), decoder{value}
	return entry{dir: k.inode(), name: k.text(), inode: v.inode(), kind: uint32(v.number()) << kindShift}
}

// targetKey is the row of a symbolic link's target.
func targetKey(link files.Inode) string { return pack(targets, uint64(link)) }

// ageKey is the row that puts a file of a cache into the order of eviction. Its value is the file's place.
func ageKey(version files.Clock, file files.Inode) string {
	return pack(ages, uint64(version), uint64(file))
}

func fileOfAge(key string) files.Inode {
	k := keyDecoder(key)
	k.clock()
	return k.inode()
}

func encodePlace(dir files.Inode, name string) string { return pack("", uint64(dir)) + name }

func placeOf(value string) (dir files.Inode, name string) {
	v := decoder{value}
	return v.inode(), v.text()
}

// sessionKey is the row of an open session. Its value is the owner.
func sessionKey(session files.Session) string { return pack(sessions, uint64(session)) }

func sessionOf(key string) files.Session {
	k := keyDecoder(key)
	return k.session()
}

// sharerKey is the row that marks a session which shares its locks.
func sharerKey(session files.Session) string { return pack(sharers, uint64(session)) }

// A reply row holds the last numbered request of one of a session's slots.
func replyPrefix(session files.Session) string { return pack(replies, uint64(session)) }

func replyKey(session files.Session, slot uint32) string {
	return pack(replyPrefix(session), uint64(slot))
}

// The rows of write locks and of grants say what a session has, and their value is the clock at which the
// session acquired it.
func lockPrefix(session files.Session) string  { return pack(writeLocks, uint64(session)) }
func grantPrefix(session files.Session) string { return pack(grants, uint64(session)) }

func lockKey(session files.Session, file files.Inode) string {
	return pack(lockPrefix(session), uint64(file))
}

func grantKey(session files.Session, number files.VolumeNumber) string {
	return pack(grantPrefix(session), uint64(number))
}

// holdingOf returns the inode of a lock row, or the volume of a grant row.
func holdingOf[T files.Inode | files.VolumeNumber](key string) T {
	k := keyDecoder(key)
	k.session()
	return T(k.number())
}

func encodeClock(clock files.Clock) string { return pack("", uint64(clock)) }

func clockOf(value string) files.Clock {
	v := decoder{value}
	return v.clock()
}
