package mount

import (
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/files"
	"strake/files/locks"
	"strake/proto/filespb"
)

// This file converts the arguments of the kernel's requests to those of a node.

// decodeChanges returns the attributes that a request sets, other than the size.
func decodeChanges(inode files.Inode, in *fuse.SetAttrIn) (r *filespb.SetAttr, some bool) {
	r = &filespb.SetAttr{Inode: uint64(inode)}
	if mode, ok := in.GetMode(); ok {
		r.Mode = &mode
	}
	if uid, ok := in.GetUID(); ok {
		r.Uid = &uid
	}
	if gid, ok := in.GetGID(); ok {
		r.Gid = &gid
	}
	if t, ok := in.GetATime(); ok {
		r.Atime = new(nanoseconds(t))
	}
	if t, ok := in.GetMTime(); ok && in.Valid&fuse.FATTR_SIZE == 0 { // a truncation sets it anyway
		r.Mtime = new(nanoseconds(t))
	}
	return r, r.Mode != nil || r.Uid != nil || r.Gid != nil || r.Atime != nil || r.Mtime != nil
}

// nanoseconds clamps a time to the years that 64 bits hold, 1678 to 2262.
func nanoseconds(t time.Time) int64 { return int64(t.Sub(time.Unix(0, 0))) }

// decodeLock returns the lock that a request names.
func decodeLock(in *fuse.LkIn) locks.Lock {
	l := locks.Whole(locks.Flock, in.Owner, in.Lk.Typ == syscall.F_WRLCK)
	l.PID = in.Lk.Pid
	if in.LkFlags&fuse.LK_FLOCK == 0 {
		l.Kind, l.First, l.Last = locks.Range, in.Lk.Start, in.Lk.End
	}
	return l
}
