package files

// The numbers below have types of their own, so that mixing them up does not compile. The messages of
// package filespb carry them as plain integers.

// Inode identifies a file, a directory or a symbolic link. A number is never reused, and 0 is none.
type Inode uint64

// RootInode is the inode of the top directory. It is untyped, so that it can also be used in filespb messages.
const RootInode = 1

// Clock counts the transactions of an index. The version of a file is the clock of its last commit.
type Clock uint64

// Session identifies a node to the name server. It is the clock at which the session was opened, and 0 is none.
type Session uint64

// Project identifies the quota of a directory, and labels the inodes below that. 0 is none.
type Project uint32

// VolumeNumber identifies one of a file system's data volumes. The first is 1.
type VolumeNumber uint64

// Address is the number of a block in a data volume.
type Address uint64

// Plus returns the address that lies the given number of blocks after a.
func (a Address) Plus(blocks uint64) Address { return a + Address(blocks) }

// Offset returns the position of the block in its volume, in bytes.
func (a Address) Offset() int64 { return int64(a) * BlockSize }
